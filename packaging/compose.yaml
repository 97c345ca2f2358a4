# A cluster to try on one machine: ZooKeeper, three storage nodes, three servers and PostgreSQL.
# It has no TLS and a known password, and publishes no ports. See docs/install.md.
name: waltz

x-waltz: &waltz
  build: { context: .., dockerfile: packaging/Dockerfile }
  environment: { WALTZ_TRUST_NETWORK: "true" }
  restart: on-failure

services:
  zookeeper:
    image: zookeeper:3.8
    volumes: ["zookeeper:/data", "zookeeper-log:/datalog"]
    healthcheck: { test: [CMD, zkServer.sh, status], interval: 2s, retries: 30 }

  postgres:
    image: postgres:18
    environment: { POSTGRES_USER: waltz, POSTGRES_PASSWORD: waltz }
    volumes: ["postgres:/var/lib/postgresql"]

  storage-1:
    <<: *waltz
    command: storage run --name storage-1 --dir /var/lib/waltz/storage --listen 0.0.0.0:7272
    volumes: ["storage-1:/var/lib/waltz"]

  storage-2:
    <<: *waltz
    command: storage run --name storage-2 --dir /var/lib/waltz/storage --listen 0.0.0.0:7272
    volumes: ["storage-2:/var/lib/waltz"]

  storage-3:
    <<: *waltz
    command: storage run --name storage-3 --dir /var/lib/waltz/storage --listen 0.0.0.0:7272
    volumes: ["storage-3:/var/lib/waltz"]

  # This server creates the cluster. The others end and start again until it is there.
  server-1:
    <<: *waltz
    command: >-
      server run --name server-1 --zk zookeeper:2181 --listen 0.0.0.0:7171 --advertise server-1:7171
      --create --partitions 4 --storages storage-1=storage-1:7272,storage-2=storage-2:7272,storage-3=storage-3:7272
    depends_on: { zookeeper: { condition: service_healthy } }

  server-2:
    <<: *waltz
    command: >-
      server run --name server-2 --zk zookeeper:2181 --listen 0.0.0.0:7171 --advertise server-2:7171
    depends_on: { zookeeper: { condition: service_healthy } }

  server-3:
    <<: *waltz
    command: >-
      server run --name server-3 --zk zookeeper:2181 --listen 0.0.0.0:7171 --advertise server-3:7171
    depends_on: { zookeeper: { condition: service_healthy } }

volumes: { zookeeper: {}, zookeeper-log: {}, postgres: {}, storage-1: {}, storage-2: {}, storage-3: {} }
