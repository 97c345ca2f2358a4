# waltz.service: a whole log in one process. For all keys: waltz dev --print-config
dir: /var/lib/waltz/log
listen: 127.0.0.1:7171
metrics-listen: 127.0.0.1:7172
# The first start fixes the number of partitions for good.
# partitions: 4
