# waltz-storage.service: a storage node of a cluster. For all keys: waltz storage run --print-config
# Give it the name and the address that it has in waltz cluster create.
name: s1
dir: /var/lib/waltz/storage
listen: 127.0.0.1:7272
metrics-listen: 127.0.0.1:7273
# Certificates and their roles. For a trial: waltz certs --dir /etc/waltz/tls --host NAME,...
# The user waltz must be able to read these four files.
tls-ca: /etc/waltz/tls/ca.pem
tls-cert: /etc/waltz/tls/storage.pem
tls-key: /etc/waltz/tls/storage.key
policy: /etc/waltz/tls/policy.yaml
pprof: false
