package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/waltz-log/waltz/cmd/waltz/internal/config"
	"github.com/waltz-log/waltz/internal/schemes"
	"github.com/waltz-log/waltz/internal/sql/pgaddress"
	"github.com/waltz-log/waltz/internal/text/fileurl"
	"github.com/waltz-log/waltz/internal/text/safeurl"
	"github.com/waltz-log/waltz/metadata"
	"github.com/waltz-log/waltz/metadata/local"
	"github.com/waltz-log/waltz/metadata/zk"
)

// metadataFlags are --metadata and --zk. One of them is needed.
func metadataFlags(cmd *command, about string) {
	f := cmd.Flags()
	f.StringVar(&cmd.metadata, "metadata", "", about+", file:///dir")
	f.StringVar(&cmd.zk, "zk", "", about+", in ZooKeeper: host:port,host:port/path (default path: /waltz), or zks://host:port/path for TLS")
	config.Check(f.Lookup("zk"), checkZooKeeper)
}

func checkZooKeeper(address string) error {
	if strings.Contains(address, "://") && !isShared(address) && !pgaddress.IsURL(address) { // see refuseDatabaseLog
		return errors.New("want host:port,host:port/path")
	}
	return nil
}

// metadataAddress returns the address that --zk or --metadata names, or "".
func metadataAddress(cmd *invocation) string {
	switch {
	case cmd.zk == "":
		return cmd.metadata
	case isShared(cmd.zk):
		return cmd.zk
	}
	return "zk://" + cmd.zk
}

// metadataArgs returns the flag that names metadata at an address, for commands in messages. It has
// no user and no password. Those can come from [schemes.ZKUser].
func metadataArgs(address string) string {
	shown := safeurl.Show(address)
	if servers, is := strings.CutPrefix(shown, "zk://"); is {
		return "--zk " + servers
	}
	if isShared(shown) {
		return "--zk " + shown
	}
	return "--metadata " + shown
}

func needMetadata(cmd *invocation) error {
	if (cmd.metadata == "") == (cmd.zk == "") {
		return usagef("%s needs --zk or --metadata; see %[1]s --help", cmd.path)
	}
	return nil
}

// isShared reports whether several servers can use the metadata at an address.
func isShared(address string) bool {
	return strings.HasPrefix(address, "zk://") || strings.HasPrefix(address, "zks://")
}

// openMetadata opens the metadata that --zk or --metadata names. If it is a folder that does not exist,
// openMetadata creates it, or returns missing if that is set.
func openMetadata(cmd *invocation, missing error) (metadata.Store, error) {
	addr := metadataAddress(cmd)
	if isShared(addr) {
		return openZooKeeper(cmd, addr)
	}
	u, err := safeurl.Parse(addr)
	if err != nil || u.RawQuery != "" || u.User != nil || u.Scheme != "file" || u.Host != "" || !strings.HasPrefix(u.Path, "/") || u.Path == "/" {
		return nil, usagef("--metadata %q: want file:///dir with an absolute folder, or zk://host:port/path", safeurl.Show(addr))
	}
	dir := fileurl.Path(u)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && missing != nil {
		return nil, missing
	}
	if inner := filepath.Join(dir, "metadata"); isFolder(inner) {
		return nil, fmt.Errorf("--metadata %s: this is the folder of waltz dev; its metadata is in file://%s", addr, inner)
	}
	return local.Open(local.Options{Dir: dir})
}

func openZooKeeper(cmd *invocation, addr string) (metadata.Store, error) {
	o, err := zk.Parse(addr)
	if err != nil {
		return nil, usagef("%w", err)
	}
	id, err := identity(cmd)
	if err != nil {
		return nil, err
	}
	if id != nil && o.TLS != nil {
		o.TLS = id.ClientConfig
	}
	if o.User == "" {
		o.User, o.Password = schemes.ZKUser()
	}
	o.Logger = cmd.logger
	return zk.Open(o)
}

func isFolder(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}
