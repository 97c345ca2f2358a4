# The data of a purged package still belongs to the user waltz.
package old
start waltz
dpkg --purge waltz
package new
want "$(setting waltz User)" waltz
can waltz -r /etc/waltz/sinks
