# waltz-backup.service and waltz-backup-verify.service. For all keys: waltz backup run --print-config
log: waltz://127.0.0.1:7171
# A backup on the log's disk is lost with it. Name a folder on another disk that the user
# waltz-backup owns, or s3://BUCKET/PREFIX with its credentials in /etc/waltz/backup.env.
to: /var/lib/waltz-backup/backup
verification-file: /var/lib/waltz-backup/verification.json
metrics-listen: 127.0.0.1:7474
pprof: false
# If the log has TLS, the backup needs a certificate with the role read.
# tls-ca: /etc/waltz/tls/ca.pem
# tls-cert: /etc/waltz/tls/reader.pem
# tls-key: /etc/waltz/tls/backup.key
