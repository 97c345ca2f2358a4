package pgsource

import "fmt"

// provider is a hosted service, named by a role that only its servers have. It is "" for other servers.
type provider string

const (
	amazon   provider = "rds_replication" // RDS and Aurora
	google   provider = "cloudsqlsuperuser"
	azure    provider = "azure_pg_admin"
	neon     provider = "neon_superuser"
	supabase provider = "supabase_admin"
)

// set returns a finding whose remedy changes a setting of the server. No provider allows ALTER SYSTEM.
func (p provider) set(text, name string, value any) Finding {
	remedy := map[provider]string{
		amazon:   "set %s to %v in the parameter group (on Aurora, in that of the cluster)",
		google:   "set the instance's database flag %s to %v",
		azure:    "set the server parameter %s to %v",
		neon:     "ask Neon's support to set %s to %v",
		supabase: "run supabase --experimental postgres-config update --config %s=%v",
	}[p]
	switch level := name == "wal_level"; {
	case p == "":
		return Finding{Text: text, SQL: []string{fmt.Sprintf("ALTER SYSTEM SET %s = %v", name, value)}}
	case level && p == amazon:
		return p.set(text, "rds.logical_replication", 1)
	case level && p == google:
		return p.set(text, "cloudsql.logical_decoding", "on")
	case level && p == neon:
		return Finding{Text: text + ": enable logical replication in the project's settings"}
	}
	return Finding{Text: text + ": " + fmt.Sprintf(remedy, name, value)}
}

// limitSlots returns a finding whose remedy limits the WAL of a slot.
func (p provider) limitSlots(text string) Finding {
	const name = "max_slot_wal_keep_size"
	switch p {
	case "":
		return Finding{Text: text, SQL: []string{"ALTER SYSTEM SET " + name + " = '10GB'", "SELECT pg_reload_conf()"}}
	case supabase:
		return p.set(text, name, "10GB")
	}
	return p.set(text, name, "10240 (megabytes)")
}
