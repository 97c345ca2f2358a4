# An upgrade keeps the user waltz and its files, until the operator runs separate-users.
package old
start waltz
as waltz sh -c 'cd /var/lib/waltz && umask 077 && mkdir log && touch log/data reports.db'
install -D -m 600 -o waltz /dev/null /etc/waltz/tls/server.key
echo WALTZ_ZK_AUTH=a:b >/etc/waltz/environment
install -d -o waltz /var/disk
for file in /etc/waltz/*.yaml; do echo '# edited' >>"$file"; done
sed -i 's|^dir:.*|dir: /var/disk|' /etc/waltz/storage.yaml
echo 'sink: [/etc/waltz/sinks/report.yaml]' >>/etc/waltz/gateway.yaml
state() { find /var/lib/waltz /var/disk /etc/waltz/{tls,sinks,environment} -printf '%p %u %g %m\n' | sort; }
before=$(state)
unchanged() {
	want "$(state)" "$before"
	for unit in waltz waltz-{server,storage,gateway,sink}; do
		want "$(setting $unit User):$(setting $unit Group):$(setting $unit StateDirectory)" waltz:waltz:waltz
		want "$(setting $unit EnvironmentFile)" -/etc/waltz/environment
	done
}

dpkg --force-depends --unpack new.deb
unchanged
package new
unchanged
verify
start waltz-backup

said=$(/usr/share/waltz/separate-users 2>&1) && fail "the step has overlooked what is left to do"
for obstacle in /etc/waltz/environment reports.db server.key /var/disk gateway.yaml; do
	[[ $said == *$obstacle* ]] || fail "$obstacle is not in: $said"
done
unchanged

mv /etc/waltz/environment /etc/waltz/server.env
chown waltz-log:waltz-log /etc/waltz/tls/server.key
chown -R waltz-storage:waltz-storage /var/disk
sed -i 's|/etc/waltz/sinks/report|/etc/waltz/report|' /etc/waltz/gateway.yaml
mkdir /var/lib/waltz/sink
mv /var/lib/waltz/reports.db /var/lib/waltz/sink/
/usr/share/waltz/separate-users
/usr/share/waltz/separate-users
package new
want "$(setting waltz User)" waltz-log
can waltz-log -w /var/lib/waltz/log/data
can waltz-sink -w /var/lib/waltz/sink/reports.db
cannot waltz-sink -r /var/lib/waltz/log
cannot waltz -r /var/lib/waltz/log
cannot waltz-gateway -r /etc/waltz/sinks
start waltz-server
