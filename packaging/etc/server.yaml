# waltz-server.service: a server of a cluster. For all keys: waltz server run --print-config
# Name your ZooKeeper servers, and listen on an address that the other machines reach.
zk: 127.0.0.1:2181
listen: 127.0.0.1:7171
metrics-listen: 127.0.0.1:7172
# Certificates and their roles. For a trial: waltz certs --dir /etc/waltz/tls --host NAME,...
# The user waltz must be able to read these four files.
tls-ca: /etc/waltz/tls/ca.pem
tls-cert: /etc/waltz/tls/server.pem
tls-key: /etc/waltz/tls/server.key
policy: /etc/waltz/tls/policy.yaml
pprof: false
