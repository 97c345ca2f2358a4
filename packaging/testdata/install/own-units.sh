# What the operator has set in units applies after an upgrade, too.
package old
sed 's/^User=.*/User=copied/' /usr/lib/systemd/system/waltz-server.service >/etc/systemd/system/waltz-server.service
mkdir /etc/systemd/system/waltz-sink.service.d
printf '[Service]\nUser=edited\n' >/etc/systemd/system/waltz-sink.service.d/override.conf
package new
want "$(setting waltz-server User) $(setting waltz-sink User) $(setting waltz User)" "copied edited waltz"
