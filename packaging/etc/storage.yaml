# waltz-storage.service: a storage node of a cluster. For all keys: waltz storage run --print-config
# Give it the name and the address that it has in waltz cluster create.
name: s1
dir: /var/lib/waltz/storage
listen: 127.0.0.1:7272
metrics-listen: 127.0.0.1:7273
