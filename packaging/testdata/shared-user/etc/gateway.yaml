# waltz-gateway.service: a log as HTTP and JSON, and the console. For all keys: waltz gateway --print-config
log: waltz://127.0.0.1:7171
http-listen: 127.0.0.1:7180
metrics-listen: 127.0.0.1:7181
# Before other machines may connect, give the gateway a certificate and roles.
# For a trial: waltz certs --dir /etc/waltz/tls --host NAME --gateway
# policy: /etc/waltz/tls/policy.yaml
# tls-ca: /etc/waltz/tls/ca.pem
# tls-cert: /etc/waltz/tls/gateway.pem
# tls-key: /etc/waltz/tls/gateway.key
# If the log itself has no TLS, name these three http-tls-ca, http-tls-cert and http-tls-key.
