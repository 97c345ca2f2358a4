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

# The next upgrade keeps it so. The variable that the package of 0.9.0 has written stops no unit.
echo WALTZ_ZK_AUTH=a:b >/etc/waltz/server.env
for name in log storage gateway sink backup; do echo WALTZ_EDITION=2 >"/etc/waltz/$name.env"; done
package new
for unit in waltz waltz-{server,storage,gateway,sink,backup,backup-verify}; do start $unit; done
want "$(setting waltz-server User)" waltz-server
want "$(cat /etc/waltz/server.env)" WALTZ_ZK_AUTH=a:b

dpkg --purge waltz
want "$(find /etc/waltz -type f 2>/dev/null || true)" ""
test -d /var/lib/waltz/log
