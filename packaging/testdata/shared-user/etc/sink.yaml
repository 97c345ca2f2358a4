# waltz-sink.service: runs the sink files in /etc/waltz/sinks. For all keys: waltz sink run --print-config
metrics-listen: 127.0.0.1:7373
