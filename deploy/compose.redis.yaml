# Three nodes that store queues in Redis and write cached values through to it:
#
#   dist/mufakat init keys-redis --nodes node1=node1:9001,node2=node2:9001,node3=node3:9001
#   sudo chown 65532 keys-redis/node* keys-redis/access.json
#   docker-compose -p mufakat-redis -f deploy/compose.redis.yaml up -d
#
# `-p` gives this cluster its own volumes. Without it, the Compose files here share volumes and nodes reject the data.
x-cluster: &cluster
  MUFAKAT_PEERS: node1=node1:9001,node2=node2:9001,node3=node3:9001
  MUFAKAT_QUEUE_STORE: redis
  MUFAKAT_CACHE_STORE: redis
  MUFAKAT_REDIS: redis://redis:6379
x-after-redis: &after-redis
  redis: { condition: service_healthy }

services:
  redis:
    image: ${REDIS_IMAGE:-redis:7}
    command: redis-server --protected-mode no --appendonly yes --appendfsync always --maxmemory-policy noeviction
    restart: unless-stopped
    volumes: ["redis:/data"]
    networks: [store]
    mem_limit: 1g
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 1s
      timeout: 3s
      retries: 30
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
  store: { internal: true }

volumes: { redis, node1, node2, node3 }

# Each node gets only its own keys. The CA's key and the admin token stay on the host.
secrets:
  access.json: { file: "${KEYS:-../keys-redis}/access.json" }
  node1.tls.pem: { file: "${KEYS:-../keys-redis}/node1.tls.pem" }
  node2.tls.pem: { file: "${KEYS:-../keys-redis}/node2.tls.pem" }
  node3.tls.pem: { file: "${KEYS:-../keys-redis}/node3.tls.pem" }
