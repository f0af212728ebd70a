# Three nodes that store queues and cached values in a Redis primary with two replicas and three sentinels:
#
#   dist/mufakat init keys-sentinel --nodes node1=node1:9001,node2=node2:9001,node3=node3:9001
#   sudo chown 65532 keys-sentinel/node* keys-sentinel/access.json
#   docker-compose -p mufakat-sentinel -f deploy/compose.sentinel.yaml up -d
#
# Redis has fixed addresses, because a stopped container's name does not resolve, which stalls the sentinels. If the
# subnet is taken, set REDIS_NET to three other numbers before the first start.
x-cluster: &cluster
  MUFAKAT_PEERS: node1=node1:9001,node2=node2:9001,node3=node3:9001
  MUFAKAT_QUEUE_STORE: redis
  MUFAKAT_CACHE_STORE: redis
  MUFAKAT_REDIS: redis+sentinel://sentinel1,sentinel2,sentinel3/main
  # With 2, no failover loses a confirmed message. With 1, one can, but publishing goes on while a server is down.
  MUFAKAT_REDIS_WAIT: ${MUFAKAT_REDIS_WAIT:-2}
x-after-redis: &after-redis
  sentinel1: { condition: service_healthy }

# A failover rewrites the configuration files, so each is written only at the first start.
x-redis: &redis
  image: ${REDIS_IMAGE:-redis:7}
  command:
    - sh
    - -c
    - >-
      [ -f /data/redis.conf ] || echo "$$FIRST_ROLE" > /data/redis.conf;
      exec redis-server /data/redis.conf --protected-mode no --appendonly yes --appendfsync always
      --maxmemory-policy noeviction
  environment: { FIRST_ROLE: "replicaof ${REDIS_NET:-172.30.33}.201 6379" }
  restart: unless-stopped
  mem_limit: 1g
  healthcheck: { test: ["CMD", "redis-cli", "ping"], interval: 1s, timeout: 3s, retries: 30 }
x-sentinel: &sentinel
  image: ${REDIS_IMAGE:-redis:7}
  command:
    - sh
    - -c
    - >-
      [ -f /data/sentinel.conf ] || printf 'sentinel %s\n' 'monitor main ${REDIS_NET:-172.30.33}.201 6379 2'
      'down-after-milliseconds main 3000' 'failover-timeout main 10000' > /data/sentinel.conf;
      exec redis-server /data/sentinel.conf --sentinel
  depends_on:
    redis2: { condition: service_healthy }
    redis3: { condition: service_healthy }
  restart: unless-stopped
  healthcheck: { test: ["CMD", "redis-cli", "-p", "26379", "ping"], interval: 1s, timeout: 3s, retries: 30 }

services:
  redis1:
    <<: *redis
    environment: { FIRST_ROLE: "" }
    volumes: ["redis1:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.201" } }
  redis2:
    <<: *redis
    volumes: ["redis2:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.202" } }
  redis3:
    <<: *redis
    volumes: ["redis3:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.203" } }
  sentinel1:
    <<: *sentinel
    volumes: ["sentinel1:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.211" } }
  sentinel2:
    <<: *sentinel
    volumes: ["sentinel2:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.212" } }
  sentinel3:
    <<: *sentinel
    volumes: ["sentinel3:/data"]
    networks: { store: { ipv4_address: "${REDIS_NET:-172.30.33}.213" } }
  node1:
    extends: &node { file: compose.node.yaml, service: node }
    depends_on: *after-redis
    networks: [default, store]
    environment: { <<: *cluster, MUFAKAT_ID: node1, MUFAKAT_TLS: /run/secrets/node1.tls.pem }
    ports: ["127.0.0.1:${PORT1:-8001}:8001"]
    volumes: ["node1:/var/lib/mufakat"]
    secrets: [access.json, node1.tls.pem]
  node2:
    extends: *node
    depends_on: *after-redis
    networks: [default, store]
    environment: { <<: *cluster, MUFAKAT_ID: node2, MUFAKAT_TLS: /run/secrets/node2.tls.pem }
    ports: ["127.0.0.1:${PORT2:-8002}:8001"]
    volumes: ["node2:/var/lib/mufakat"]
    secrets: [access.json, node2.tls.pem]
  node3:
    extends: *node
    depends_on: *after-redis
    networks: [default, store]
    environment: { <<: *cluster, MUFAKAT_ID: node3, MUFAKAT_TLS: /run/secrets/node3.tls.pem }
    ports: ["127.0.0.1:${PORT3:-8003}:8001"]
    volumes: ["node3:/var/lib/mufakat"]
    secrets: [access.json, node3.tls.pem]

# Redis has no password, so only the nodes share its network. Attach applications to `default`.
networks:
  store:
    internal: true
    ipam: { config: [{ subnet: "${REDIS_NET:-172.30.33}.0/24" }] }

volumes: { redis1, redis2, redis3, sentinel1, sentinel2, sentinel3, node1, node2, node3 }

# Each node gets only its own keys. The CA's key and the admin token stay on the host.
secrets:
  access.json: { file: "${KEYS:-../keys-sentinel}/access.json" }
  node1.tls.pem: { file: "${KEYS:-../keys-sentinel}/node1.tls.pem" }
  node2.tls.pem: { file: "${KEYS:-../keys-sentinel}/node2.tls.pem" }
  node3.tls.pem: { file: "${KEYS:-../keys-sentinel}/node3.tls.pem" }
