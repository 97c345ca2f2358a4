package adminrpc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/internal/ops/admin"
	"github.com/waltz-log/waltz/proto/adminpb"
)

func TestOnlyTheMessagesOfEarlierServersAreParsed(t *testing.T) {
	const (
		on     = "waltz storage availability on --storage 10.0.0.1:7 --partition 3"
		repair = "waltz storage repair --storage [::1]:7 --partition 3 --source a:1,b:1"
		gone   = "connection refused; start it again, or replace it if its disk is lost"
		full   = "its disk is full: enlarge the disk, and the storage goes on by itself"
	)
	for problem, want := range map[string]string{"it is out of service: " + on: on, "records 1 to 2 are damaged: " + repair: repair, gone: ""} {
		require.Equal(t, want, replicaFrom(&adminpb.Replica{Problem: problem}).Command)
		require.Empty(t, replicaFrom(replicaTo(admin.Replica{Problem: problem})).Command)
	}
	for _, problem := range []string{gone, full} {
		s := storageFrom(&adminpb.Storage{Problem: problem})
		require.Equal(t, problem == gone, s.Stopped)
		require.Equal(t, problem == full, s.Disk.Full)
		s = admin.StorageStatus{Problem: problem}
		require.Equal(t, s, storageFrom(storageTo(s)))
	}

	commands := func(sent error) []string {
		var e *admin.RemedyError
		require.ErrorAs(t, fromStatus(sent), &e)
		require.ErrorIs(t, e, admin.ErrRefused)
		return e.Commands
	}
	refusal := fmt.Errorf("%w: s1 is only out of service: %s; s2 is damaged: %s", admin.ErrRefused, on, repair)
	require.Equal(t, []string{on, repair}, commands(status.Error(codes.FailedPrecondition, refusal.Error())))
	require.Equal(t, []string{on}, commands(toStatus(&admin.RemedyError{Err: refusal, Commands: []string{on}})))
	require.Empty(t, commands(toStatus(refusal)))
}
