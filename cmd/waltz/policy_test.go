package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcmeta "google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/waltz-log/waltz/internal/rpc/secure"
	"github.com/waltz-log/waltz/waltz"
)

// whoMayCall has a line for each method that a server or a storage serves, with the roles that
// allow it. A new method needs a line here, and a rule in internal/rpc/guard.
const whoMayCall = `
Health/Check read append admin member
Health/List read append admin member
Health/Watch read append admin member
Waltz/Describe read append admin member
Waltz/Kinds read append admin member
Waltz/Ancestors read append admin member
Waltz/Retention read append admin member
Waltz/Append append
Waltz/DeclareKinds append
Waltz/Declarations read append admin member
Waltz/ReplaceDeclarations append admin
Waltz/ImportIndex append
Waltz/Reserve append
Waltz/Seal admin
Waltz/HighWaterMark read append member
Waltz/ArchiveReport read admin
Waltz/At read
Waltz/Read read
Waltz/Subscribe read
Admin/Status admin
Admin/Checksum admin
Admin/PutStorage admin
Admin/DrainStorage admin
Admin/RemoveStorage admin
Admin/Move admin
Admin/Rebalance admin
Admin/ForceRecover admin
Admin/UpdateMetadata admin
Admin/Prefer admin
Admin/ForgetServer admin
Admin/SetRetention admin
Server/HandOver member
Server/Leaders admin member
Contact/Ping member
Contact/ProbeArchive member
Storage/Append member
Storage/Describe admin member
Storage/Open admin member
Storage/Truncate admin member
Storage/Copy admin member
Storage/Install admin member
Storage/Confirm admin member
Storage/Read admin member
Storage/At admin member
Storage/Trim admin member
Storage/Suffix admin member
StorageAdmin/ListReplicas admin member
StorageAdmin/CreateReplica admin member
StorageAdmin/RemoveReplica admin member
StorageAdmin/SetAvailable admin member
StorageAdmin/ResetReplica admin member
StorageAdmin/Checksum admin member
StorageAdmin/Scrub admin member
StorageAdmin/ScrubState admin member
StorageAdmin/Repair admin member
`

// trial is a folder that waltz certs has filled.
type trial string

func newTrial(t *testing.T, args ...string) trial {
	dir := filepath.Join(t.TempDir(), "tls")
	_, said, code := runHere(append([]string{"certs", "--dir", dir}, args...))
	require.Zero(t, code, said)
	return trial(dir)
}

func (d trial) file(name string) string { return filepath.Join(string(d), name) }

func (d trial) files(name string) waltz.TLS {
	return waltz.TLS{CA: d.file("ca.pem"), Cert: d.file(name + ".pem"), Key: d.file(name + ".key")}
}

// as returns a command line with the flags for a certificate.
func (d trial) as(name string, args ...string) []string {
	f := d.files(name)
	return append(args, "--tls-ca", f.CA, "--tls-cert", f.Cert, "--tls-key", f.Key)
}

// start starts a server or a storage with the policy, and returns it and its log.
func (d trial) start(t *testing.T, kind string, args ...string) (*member, *lines) {
	m := newMember(t, d.as(kind, slices.Concat([]string{kind, "run", "--policy", d.file("policy.yaml"), "--log-level", "info"}, args)...)...)
	log := &lines{}
	m.said = log
	m.start()
	return m, log
}

// linkedMethods returns the methods of all gRPC services in this program.
func linkedMethods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			for j, methods := 0, f.Services().Get(i).Methods(); j < methods.Len(); j++ {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	return all
}

// callEmpty calls a method with an empty request, which is for partition 0. An append has one empty
// transaction. It reports whether the process serves the method, and whether it has denied the call.
func callEmpty(t *testing.T, conn *grpc.ClientConn, m protoreflect.MethodDescriptor) (served, denied bool) {
	ctx, cancel := context.WithTimeout(t.Context(), processGiveUp)
	defer cancel()
	request, answer := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	if f := m.Input().Fields().ByName("transactions"); f != nil {
		request.Mutable(f).List().AppendMutable()
	}
	if f := m.Input().Fields().ByName("high_water_mark"); f != nil && m.Name() == "Subscribe" {
		request.Set(f, protoreflect.ValueOfInt64(-2)) // or it would wait
	}
	var header grpcmeta.MD
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), grpc.Header(&header))
	require.NoError(t, err)
	_ = stream.SendMsg(request) // if it fails, RecvMsg says why
	require.NoError(t, stream.CloseSend())
	for err == nil {
		err = stream.RecvMsg(answer)
		denied = denied || strings.Contains(answer.String(), "permission denied: ")
	}
	require.NotContains(t, []codes.Code{codes.DeadlineExceeded, codes.Canceled}, status.Code(err), m.FullName())
	if strings.Contains(err.Error(), "unknown service") {
		return false, false
	}
	if !m.IsStreamingClient() && !m.IsStreamingServer() {
		require.True(t, secure.HasPolicy(header), m.FullName())
	}
	return true, denied || status.Code(err) == codes.PermissionDenied
}

func TestEveryMethodWithEveryRole(t *testing.T) {
	t.Parallel()
	d := newTrial(t, "--app", "writer,operator,elsewhere,stranger")
	require.NoError(t, os.WriteFile(d.file("policy.yaml"), []byte(`certificates:
  waltz-server: {member: true}
  operator: {admin: true}
  waltz-reader: {read: 0}
  writer: {append: 0}
  elsewhere: {read: 1, append: 1}
`), 0o600))
	storage, _ := d.start(t, "storage", "--dir", t.TempDir())
	server, _ := d.start(t, "server", "--metadata", "file://"+t.TempDir(), "--create", "--partitions", "2", "--storages", "s1="+storage.addr)
	want := map[string][]string{}
	for line := range strings.Lines(strings.TrimSpace(whoMayCall)) {
		words := strings.Fields(line)
		want[words[0]] = words[1:]
	}
	seen := map[string]bool{}
	for name, role := range map[string]string{"reader": "read", "writer": "append", "operator": "admin", "server": "member", "elsewhere": "", "stranger": "", "storage": ""} {
		id, err := secure.Load(d.files(name), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		for _, process := range []*member{server, storage} {
			conn, err := grpc.NewClient("passthrough:///"+process.addr, grpc.WithTransportCredentials(id.Credentials()))
			require.NoError(t, err)
			t.Cleanup(func() { _ = conn.Close() })
			for _, m := range linkedMethods() {
				method := fmt.Sprintf("%s/%s", m.Parent().Name(), m.Name())
				served, denied := callEmpty(t, conn, m)
				if !served {
					continue
				}
				seen[method] = true
				require.NotEmpty(t, want[method], "say in whoMayCall who may call %s", method)
				allowed := slices.Contains(want[method], role)
				if name == "elsewhere" { // it may do what names no partition
					allowed = len(want[method]) == 4 || method == "Waltz/DeclareKinds" || method == "Waltz/ReplaceDeclarations" || method == "Waltz/ArchiveReport"
				}
				require.Equal(t, allowed, !denied, "may %s call %s?", name, method)
			}
		}
	}
	for _, m := range linkedMethods() {
		method := fmt.Sprintf("%s/%s", m.Parent().Name(), m.Name())
		require.Equal(t, want[method] != nil, seen[method], "is %s served?", method)
	}
}

// With the files of waltz certs, an application works and is no administrator, and the log says who is.
func TestTrialClusterHasRoles(t *testing.T) {
	t.Parallel()
	d := newTrial(t)
	storage, storageLog := d.start(t, "storage", "--dir", t.TempDir())
	server, serverLog := d.start(t, "server", "--metadata", "file://"+t.TempDir(), "--create", "--storages", "s1="+storage.addr)
	for _, c := range []struct{ line, allowed, denied string }{
		{"log append x --log waltz://" + server.addr, "app", "reader"},
		{"log read --from 0 --log waltz://" + server.addr, "reader", "server"},
		{"cluster move --partition 0 --to s1 --server " + server.addr, "admin", "app"},
		{"storage availability on --partition 0 --storage " + storage.addr, "admin", "app"},
	} {
		_, said, code := runHere(d.as(c.denied, strings.Fields(c.line)...))
		require.Equal(t, 1, code, c.line)
		require.Contains(t, said, "permission denied: the certificate for ")
		_, said, code = runHere(d.as(c.allowed, strings.Fields(c.line)...))
		require.Zero(t, code, said)
	}
	require.Zero(t, server.end(syscall.SIGTERM))
	require.Zero(t, storage.end(syscall.SIGTERM))
	require.Regexp(t, `msg="administrative call" call=Admin/Move caller=waltz-admin from=127.0.0.1:\d+ request=.*s1`, serverLog.String())
	require.Contains(t, serverLog.String(), `msg="call was denied" call=Admin/Move caller=app`)
	require.Contains(t, storageLog.String(), `msg="administrative call" call=StorageAdmin/SetAvailable caller=waltz-admin`)
	require.NotContains(t, storageLog.String(), "call=Storage/Open", "what a server does all the time is not logged")
}

// The role member is enough for everything that servers ask of each other in a hand-over.
func TestServersNeedNoOtherRole(t *testing.T) {
	t.Parallel()
	d, zk := newTrial(t), servers.ZooKeeper(t).NewDatabase(t)
	storage, storageLog := d.start(t, "storage", "--dir", t.TempDir())
	_, firstLog := d.start(t, "server", "--zk", zk, "--create", "--partitions", "2", "--storages", "s1="+storage.addr)
	_, secondLog := d.start(t, "server", "--zk", zk)
	require.Eventually(t, func() bool { return strings.Contains(secondLog.String(), "partition open") }, processGiveUp, 10*time.Millisecond)
	require.NotContains(t, storageLog.String()+firstLog.String()+secondLog.String(), "denied")
}

func TestPprofHasASwitch(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]int{"--pprof": http.StatusOK, "--drain=1s": http.StatusNotFound} {
		m := newMember(t, "storage", "run", "--dir", t.TempDir(), "--metrics-listen", "127.0.0.1:0", flag)
		base := strings.TrimSuffix(m.start()["metrics"].(string), "/metrics")
		pages := map[string]int{"/debug/pprof/": want, "/debug/pprof/heap": want, "/metrics": http.StatusOK}
		for _, hidden := range []string{"/debug/vars", "/debug/requests", "/debug/events", "/debug/pprof/cmdline"} {
			pages[hidden] = http.StatusNotFound
		}
		for page, want := range pages {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+page, nil)
			require.NoError(t, err)
			request.Close = true
			answer, err := http.DefaultClient.Do(request)
			require.NoError(t, err)
			_, _ = io.Copy(io.Discard, answer.Body)
			require.NoError(t, answer.Body.Close())
			require.Equal(t, want, answer.StatusCode, "%s with %s", page, flag)
		}
		require.Zero(t, m.end(syscall.SIGTERM))
	}
}

func TestWrongPolicyAndCertsFlagsChangeNothing(t *testing.T) {
	t.Parallel()
	d, dir := newTrial(t), filepath.Join(t.TempDir(), "new")
	broken := d.file("broken.yaml")
	require.NoError(t, os.WriteFile(broken, []byte("certificates:\n  app: {reed: all}\n"), 0o600))
	for want, args := range map[string][]string{
		"--policy needs --tls-ca":               {"dev", "--policy", d.file("policy.yaml")},
		"broken.yaml:2:9: unknown key":          d.as("storage", "storage", "run", "--policy", broken),
		`did you mean "read"?`:                  d.as("server", "dev", "--policy", broken, "--print-config"),
		"no such file":                          d.as("server", "dev", "--policy", broken+"x"),
		"want a size from 16MiB":                {"dev", "--reader-memory", "256"},
		"without a port":                        {"certs", "--host", "10.0.0.1:7171"},
		"all storage nodes would get its roles": {"certs", "--host", "App"},
		"another certificate has this name":     {"certs", "--app", "admin"},
		"want a name of up to 64":               {"certs", "--app", "../x"},
		"want 1 to 3650":                        {"certs", "--days", "0"},
	} {
		_, said, code := runHere(append(args, "--dir", dir))
		require.Equal(t, 2, code, said)
		require.Contains(t, said, want)
		require.NoDirExists(t, dir)
	}
	key, err := os.Stat(d.file("ca.key"))
	require.NoError(t, err)
	require.EqualValues(t, 0o600, key.Mode().Perm())
	require.NoError(t, os.Remove(d.file("ca.pem")))
	_, said, code := runHere([]string{"certs", "--dir", string(d)})
	require.Equal(t, 1, code)
	require.Contains(t, said, "ca.key exists already, and nothing was changed")
	require.NoFileExists(t, d.file("ca.pem"))
}
