# In a new installation, no unit can read the files or the secrets of another.
package new
verify
want "$(getent passwd waltz || true)" ""
for unit in waltz waltz-{server,storage,gateway,sink,backup,backup-verify}; do start $unit; done
cannot waltz-gateway -r /var/lib/waltz/log
cannot waltz-sink -r /var/lib/waltz/storage
cannot waltz-sink -r /var/lib/waltz-backup
cannot waltz-gateway -r /etc/waltz/sinks
can waltz-sink -r /etc/waltz/sinks
want "$(stat -c %U:%a /etc/waltz/*.env | uniq -c | xargs)" "6 root:600"
want "$(grep -lx WALTZ_EDITION=2 /etc/waltz/*.env | wc -l)" 6

# The next upgrade keeps it so.
echo WALTZ_ZK_AUTH=a:b >/etc/waltz/server.env
package new
want "$(setting waltz-server User)" waltz-server
want "$(cat /etc/waltz/server.env)" WALTZ_ZK_AUTH=a:b

dpkg --purge waltz
want "$(find /etc/waltz -type f 2>/dev/null || true)" ""
test -d /var/lib/waltz/log

# The data that a purge has left may be that of edition 1.
package new
want "$(grep -ril edition /etc/waltz || true)" ""
