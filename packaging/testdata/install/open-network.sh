# An upgrade lets a unit keep listening beyond loopback without TLS, and opens no other.
package old
sed -i 's/^listen:.*/listen: 0.0.0.0:7171/' /etc/waltz/{log,server}.yaml
sed -i '/^tls-/d' /etc/waltz/storage.yaml
package new
want "$(setting waltz Environment)" WALTZ_TRUST_NETWORK=true
want "$(setting waltz-server Environment)" ""
want "$(setting waltz-storage Environment)" ""

# Only the upgrade from a release without the flag does that.
rm /etc/systemd/system/waltz.service.d/00-trust-network.conf
package new
want "$(setting waltz Environment)" ""
