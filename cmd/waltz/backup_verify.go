package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/backup"
	"github.com/waltz-log/waltz/internal/backup/keys"
	"github.com/waltz-log/waltz/internal/base/hole"
	"github.com/waltz-log/waltz/internal/base/xslices"
)

type backupVerifyFlags struct {
	from      string
	runConfig string
	lostKeys  int
}

func newBackupVerify() *command {
	var flags backupVerifyFlags
	cmd := newCommand(flags.run, &cobra.Command{
		Use:   "verify",
		Short: "Read a whole backup, and name every object that is damaged or missing",
		Long: `Read a whole backup, and check every object and transaction. It needs no log, and the
backup may be in use. If an object is damaged or missing, the exit code is 1, and the
numbers are those of what can still be restored. Incremental objects whose transactions
are in packs are not needed, and do not count. The exit code is also 1 until the first
copy is finished. If the command may write, it notes the damage in the backup,
so that waltz backup run repairs it, and waltz status shows it.

Each sealed value of personal data must have its key in the backup, unless its person was
erased, and each service with personal data and events must have its table of keys there.
Otherwise the exit code is 1, unless the backup runs with --keys-db none. This needs no
master secret.

If it lists keys as not_checked, the exit code is 1, unless you give --skip personal-keys.

With --run-config, the command verifies the backup that waltz backup run makes with that
configuration file. If the file has the key verification-file, the result is recorded
there, and the metrics of waltz backup run show it. A backup in S3 is then
skipped for 30 days after a success, because each verification downloads it.

` + destinationHelp,
		Example: `  waltz backup verify --from /var/backups/waltz
  waltz backup verify --from s3://backups/waltz --output json
  waltz backup verify --run-config /etc/waltz/backup.yaml`,
		Args: cobra.NoArgs,
	})
	skipFlag(cmd)
	cmd.Flags().StringVar(&flags.from, "from", "", "where the backup is: a folder or s3://BUCKET/PREFIX (required without --run-config)")
	cmd.Flags().StringVar(&flags.runConfig, "run-config", "", "configuration file of waltz backup run, instead of --from")
	cmd.Flags().IntVar(&flags.lostKeys, "accept-lost-keys", 0, "record in the backup that the lacking keys are lost for good; takes the number that the command has named")
	return cmd
}

const damageRemedy = "If you have a copy of the object, put it back. Otherwise repair the backup from the log with waltz backup run --packs --repair, or back the log up to a new, empty destination, and keep this one until that is complete"

// packRemedy is for a backup with packs. It may be an archive, so the log may have no other copy.
const packRemedy = "If you have a copy of the object, put it back. Otherwise run waltz backup run --repair with the log that has written this backup, " +
	"which repairs it from that log or from incremental objects. If that log is gone, waltz restore without --adopt reads the incremental objects, and with --allow-holes it keeps all sound packs. " +
	"If neither helps, and a log reads its trimmed transactions here, give waltz cluster retention or waltz dev --accept-archive-loss 1 --allow-holes, which shows what is lost"

type backupReport struct {
	Destination    string         `json:"destination"`
	ClusterKey     string         `json:"cluster_key"`
	ClusterName    string         `json:"cluster_name"`
	Partitions     int            `json:"partitions"`
	Objects        int64          `json:"objects"`
	Packs          int64          `json:"packs"`
	DependsOn      earlierBackup  `json:"depends_on"`
	Transactions   int64          `json:"transactions"`
	Bytes          int64          `json:"bytes"`
	HighWaterMarks []int64        `json:"high_water_marks"`
	CompleteUntil  backupTime     `json:"complete_until"`
	Damage         damagedObjects `json:"damage"`
	Holes          hole.List      `json:"holes,omitempty"` // whose loss was accepted
	LackingKeys    backup.KeyGaps `json:"lacking_keys,omitzero"`
	LackingTables  sentences      `json:"lacking_tables,omitzero"` // by their services
	NotChecked     sentences      `json:"not_checked,omitzero"`
}

type damagedObject struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
}

type damagedObjects []damagedObject

func (all damagedObjects) String() string {
	lines := xslices.Map(all, func(d damagedObject) string { return d.Object + " " + d.Problem })
	return cmp.Or(strings.Join(lines, "\n\t"), "none")
}

func (flags *backupVerifyFlags) run(ctx context.Context, cmd *invocation, _ []string) error {
	if cmd.given("accept-lost-keys") && (flags.lostKeys < 1 || flags.from == "") {
		return usagef("--accept-lost-keys: want --from, and the number of people whose keys the backup lacks")
	}
	store, resultFile, err := flags.backupToVerify(cmd)
	if err != nil {
		return err
	}
	last := lastVerification(resultFile, store)
	period := backup.CheckPeriod(store)
	if period > backup.DefaultCheckEvery && !last.Failed && time.Since(last.EndedAt) < period {
		warnf(cmd, "the backup was verified lately, and is not downloaded again. To verify it now, use --from")
		return printObject(cmd, last)
	}
	err = flags.verify(ctx, cmd, store)
	if resultFile == "" || ctx.Err() != nil { // a verification that was stopped has no result
		return err
	}
	result := verification{Destination: store.String(), EndedAt: time.Now().UTC(), Failed: err != nil}
	return errors.Join(err, result.save(resultFile))
}

// backupToVerify returns the backup that the flags name, and the file for the result, if any.
func (flags *backupVerifyFlags) backupToVerify(cmd *invocation) (store backup.Store, resultFile string, err error) {
	if (flags.from == "") == (flags.runConfig == "") {
		return nil, "", usagef("%s needs --from or --run-config; see %[1]s --help", cmd.path)
	}
	if flags.from != "" {
		store, err = openDestination("from", flags.from)
		return store, "", err
	}
	var run backupRunFlags
	runCommand := newBackupRun(&run)
	keys := runCommand.Flags()
	keys.AddFlag(cmd.flagSet.Lookup("output"))
	keys.AddFlag(cmd.flagSet.Lookup("log-level"))
	if err := keys.Set("config", flags.runConfig); err != nil {
		return nil, "", err
	}
	if _, err := config.Load(keys); err != nil {
		return nil, "", usagef("--run-config: %w", err)
	}
	store, err = openDestination("to", run.to)
	if err != nil {
		return nil, "", err
	}
	return store, run.verificationFile, cmd.readInherited()
}

// verify prints the report on a backup, and returns an error if it is damaged, or lacks keys.
func (flags *backupVerifyFlags) verify(ctx context.Context, cmd *invocation, store backup.Store) error {
	outline, outlineErr := backup.ReadOutline(ctx, store)
	verifier := keys.NewVerifier(store, outline)

	show, stop := statusLine(ctx, cmd.stderr, "")
	found, err := backup.VerifyEach(ctx, store, func(objects, of int64) {
		show(fmt.Sprintf("%d of %d objects are checked", objects, max(objects, of)))
	}, verifier.Visit)

	// The verification says more about a damaged head. But without the outline, a backup with keys looks like one without.
	isIntact := err == nil && len(found.Damage) == 0
	var lacking keys.Findings
	if isIntact && outlineErr != nil {
		err = outlineErr
	} else if isIntact {
		show("checking the keys of personal data")
		lacking, err = verifier.Finish(ctx)
	}
	stop()
	if err != nil {
		return err
	}

	notChecked := lacking.NotChecked
	if lacking.Count() > 0 && flags.lostKeys > 0 {
		if err := verifier.Accept(ctx, lacking, flags.lostKeys); err != nil {
			return err
		}
		warnf(cmd, "the loss of %s is accepted", lacking)
		lacking = keys.Findings{}
	} else if len(lacking.Gaps) > 0 {
		if err := verifier.Note(ctx); err != nil {
			warnf(cmd, "the running backup and waltz status don't learn of the lacking keys: %v", err)
		}
	}
	if found.Needs != nil && outline.HasKeys {
		notChecked = append(notChecked, "the keys for the events that are only in "+found.Needs.Address)
	}

	noteDamage(ctx, cmd, store, true, found.Damage...)
	s := &found.Intact
	warn(cmd, s.ClockWarnings(time.Now())...)
	if found.Needs != nil {
		warnf(cmd, "the first transactions of the log are still only in %s: keep that backup, and verify it, too", found.Needs.Address)
	}
	r := backupReport{
		Destination: store.String(), ClusterKey: s.ClusterKey, ClusterName: s.Name, Partitions: s.Partitions, Objects: found.Objects,
		Packs: found.Packs, DependsOn: earlierBackup{found.Needs},
		HighWaterMarks: xslices.Map(s.Ends, func(e backup.End) int64 { return int64(e.Last) }),
		CompleteUntil:  completeUntil(s), Holes: s.Holes,
		LackingKeys: lacking.Gaps, LackingTables: lacking.Tables, NotChecked: notChecked,
	}
	r.Transactions, r.Bytes = s.Size()
	r.Damage = xslices.Map(found.Damage, func(d *backup.DamageError) damagedObject { return damagedObject{d.Object, d.Reason} })
	if err := printObject(cmd, r); err != nil {
		return err
	}

	remedy := damageRemedy
	if s.Packs {
		remedy = packRemedy
	}
	switch n := len(found.Damage); {
	case n == 1:
		return fmt.Errorf("%w. %s", found.Damage[0], remedy)
	case n > 1:
		return fmt.Errorf("%w, and %s more. %s", found.Damage[0], counted(n-1, "object"), remedy)
	case lacking.Count() > 0:
		return fmt.Errorf("the backup lacks %s, so a restore would lose personal data. %s. "+
			"If no table or dump has these keys any more, erase the people, or run this command with --accept-lost-keys %d", lacking, backup.KeysRemedy, lacking.Count())
	case r.CompleteUntil.at == nil:
		return fmt.Errorf("%w: its first copy is not finished. Run waltz backup run, or look at its log output if it runs", backup.ErrIncomplete)
	}
	if len(notChecked) > 0 {
		return cmd.skip.Err("personal-keys")
	}
	return nil
}

// noteDamage calls [backup.NoteDamage]. The command needs no right to write, so a failure is a warning.
func noteDamage(ctx context.Context, cmd *invocation, store backup.Store, whole bool, all ...*backup.DamageError) {
	if err := backup.NoteDamage(ctx, store, whole, all...); err != nil {
		warnf(cmd, "the running backup and waltz status don't learn of this result: %v", err)
	}
}
