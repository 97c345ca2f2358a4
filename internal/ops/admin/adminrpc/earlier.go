package adminrpc

import (
	"regexp"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/waltz-log/waltz/proto/adminpb"
)

// Servers of earlier releases send some values only inside their messages. The functions in this
// file read a message if the field is absent. The wording is that of those releases, so it is final.

var storageCommand = regexp.MustCompile(`waltz storage [a-z ]+ --storage [^;\n]+`)

func commandOf(r *adminpb.Replica) string {
	if r.Command == nil {
		return storageCommand.FindString(r.GetProblem())
	}
	return r.GetCommand()
}

func commandsOf(refusal *status.Status) []string {
	for _, detail := range refusal.Details() {
		if remedy, is := detail.(*adminpb.Remedy); is {
			return remedy.GetCommands()
		}
	}
	return storageCommand.FindAllString(refusal.Message(), -1)
}

func isStopped(s *adminpb.Storage) bool {
	return s.GetStopped() || s.Stopped == nil && strings.HasSuffix(s.GetProblem(), "replace it if its disk is lost")
}

func isFull(s *adminpb.Storage) bool {
	return s.GetDiskFull() || s.Stopped == nil && strings.HasPrefix(s.GetProblem(), "its disk is full")
}
