// Package runbook names the pages of docs/runbooks, to which the status, messages and alerts point.
package runbook

// Page is the runbook of one symptom. Released programs print its address, so a page keeps its name.
type Page string

// The pages.
const (
	LogUnavailable Page = "log-unavailable"
	LogDegraded    Page = "log-degraded"
	DiskFull       Page = "disk-full"
	ReplicaDamaged Page = "replica-damaged"
	Metadata       Page = "metadata"
	LogLost        Page = "log-lost"
	LostTail       Page = "lost-tail"
	DatabaseCopy   Page = "database-copy"

	Database     Page = "database"
	ServiceDown  Page = "service-down"
	Overload     Page = "overload"
	ViewBehind   Page = "view-behind"
	DeadLetters  Page = "dead-letters"
	ViewMisfit   Page = "view-misfit"
	ReportBroken Page = "report-broken"
	Reactions    Page = "reactions"
	Capture      Page = "capture"
	Retrying     Page = "retrying"

	ServicesDisagree Page = "services-disagree"

	BackupBehind       Page = "backup-behind"
	ArchiveUnreachable Page = "archive-unreachable"
	ArchiveDamaged     Page = "archive-damaged"
	SecondWriter       Page = "second-writer"
)

// All returns the pages. A symptom comes before those that it may cause.
func All() []Page {
	return []Page{
		LogLost, DatabaseCopy, Metadata, DiskFull, ReplicaDamaged, LogUnavailable, LogDegraded, Database, SecondWriter, ArchiveUnreachable, ArchiveDamaged,
		LostTail, ViewMisfit, ServicesDisagree, DeadLetters, ServiceDown, Capture, Retrying, Overload, ViewBehind, ReportBroken, Reactions, BackupBehind,
	}
}

// URL returns the address of the page.
func (p Page) URL() string { return manual + "runbooks/" + string(p) + ".md" }

const manual = "https://github.com/waltz-log/waltz/blob/main/docs/"

// The addresses at which an operator begins when the log has gone back, or may have.
const (
	AfterLostTail = manual + "operating/restoring.md#a-lost-tail"
	AfterCopy     = manual + "operating/restoring.md#a-possible-copy"
	AfterRestore  = manual + "operating/restoring.md#a-restored-log"
	Resume        = manual + "operating/restoring.md#resume"
)
