# waltz.service: a whole log in one process. For all keys: waltz dev --print-config
dir: /var/lib/waltz/log
listen: 127.0.0.1:7171
metrics-listen: 127.0.0.1:7172
# The first start fixes the number of partitions for good.
# partitions: 4
# Before other machines may connect, give the log certificates and roles.
# For a trial: waltz certs --dir /etc/waltz/tls --host NAME
# tls-ca: /etc/waltz/tls/ca.pem
# tls-cert: /etc/waltz/tls/server.pem
# tls-key: /etc/waltz/tls/server.key
# policy: /etc/waltz/tls/policy.yaml
