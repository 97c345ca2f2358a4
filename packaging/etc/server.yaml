# waltz-server.service: a server of a cluster. For all keys: waltz server run --print-config
# Name your ZooKeeper servers, and listen on an address that the other machines reach.
zk: 127.0.0.1:2181
listen: 127.0.0.1:7171
metrics-listen: 127.0.0.1:7172
