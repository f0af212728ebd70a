# For development only: three nodes and Redis, without TLS or access tokens. It needs nothing but Docker.
#
#   docker compose -f deploy/local/compose.yaml up -d
#
# The nodes serve http://127.0.0.1:8001, 8002 and 8003. docs/guides/compose.md has the variables and further commands.
# For production, use ../compose.yaml.
x-node: &node # node1 builds this image for all three.
  image: ${COMPOSE_PROJECT_NAME:-mufakat-local}:dev
  pull_policy: never
  # The first node to start makes the ledger's keys. The script is inline, because a file could get CRLF line endings.
  command:
    - sh
    - -ec
    - |
      rm -f /tmp/ready
      flock /keys mufakat init /keys --if-missing --nodes "$$MUFAKAT_PEERS" >/dev/null
      node /opt/mufakat/seed.mjs && touch /tmp/ready &
      exec mufakat serve
  init: true
  healthcheck:
    test: test -e /tmp/ready && mufakat healthcheck --url "$$MUFAKAT_ADVERTISE"
    interval: 5s
    timeout: 10s
    start_period: 60s
    retries: 5
  # Restarts a crashed node. After `docker kill` or `docker stop`, it stays down until `up -d`.
  restart: unless-stopped
  stop_grace_period: 15s
  depends_on:
    # Compose 1.29 prepares images in this order, and would try to pull the one that node1 builds.
    node1: { condition: service_started }
  networks: [default, store]

x-settings: &settings
  MUFAKAT_INSECURE: "true"
  MUFAKAT_DATA: /var/lib/mufakat
  # The usual peer port, 9001, would be a likely value of PORT1.
  MUFAKAT_PEERS: node1=node1:29001,node2=node2:29001,node3=node3:29001
  MUFAKAT_PEER_LISTEN: 0.0.0.0:29001
  MUFAKAT_HOSTS: node1,node2,node3,host.docker.internal
  MUFAKAT_GENESIS: /keys/genesis.json
  MUFAKAT_SECRETS: /keys
  MUFAKAT_REDIS: redis://redis:6379
  MUFAKAT_CACHE_STORE: redis
  # BullMQ's jobs and SQS need the embedded store.
  MUFAKAT_QUEUE_STORE: ${QUEUE_STORE:-embedded}
  MUFAKAT_LOG_FORMAT: text
  # For commands inside a container, where the advertised addresses lead nowhere.
  MUFAKAT_URL: node1:${PORT1:-8001},node2:${PORT2:-8002},node3:${PORT3:-8003}

# Each node advertises its published port, so that clients on the host discover it and fail over to it. The other nodes
# dial the same port inside the container.
services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/local/Dockerfile
      args: [NODE_IMAGE]
    depends_on:
      redis: { condition: service_healthy }
    environment:
      <<: *settings
      MUFAKAT_ID: node1
      MUFAKAT_LISTEN: 0.0.0.0:${PORT1:-8001}
      MUFAKAT_ADVERTISE: 127.0.0.1:${PORT1:-8001}
    ports: ["127.0.0.1:${PORT1:-8001}:${PORT1:-8001}"]
    volumes: ["node1:/var/lib/mufakat", "keys:/keys"]
  node2:
    <<: *node
    environment:
      <<: *settings
      MUFAKAT_ID: node2
      MUFAKAT_LISTEN: 0.0.0.0:${PORT2:-8002}
      MUFAKAT_ADVERTISE: 127.0.0.1:${PORT2:-8002}
    ports: ["127.0.0.1:${PORT2:-8002}:${PORT2:-8002}"]
    volumes: ["node2:/var/lib/mufakat", "keys:/keys"]
  node3:
    <<: *node
    environment:
      <<: *settings
      MUFAKAT_ID: node3
      MUFAKAT_LISTEN: 0.0.0.0:${PORT3:-8003}
      MUFAKAT_ADVERTISE: 127.0.0.1:${PORT3:-8003}
    ports: ["127.0.0.1:${PORT3:-8003}:${PORT3:-8003}"]
    volumes: ["node3:/var/lib/mufakat", "keys:/keys"]
  redis:
    image: ${REDIS_IMAGE:-redis:7}
    command: redis-server --protected-mode no --appendonly yes --appendfsync always --maxmemory-policy noeviction
    healthcheck:
      test: redis-cli ping | grep -q PONG
      interval: 2s
      timeout: 5s
      retries: 30
    restart: unless-stopped
    networks: [store]
    volumes: ["redis:/data"]

# Redis has no password, so only the nodes share its network.
networks:
  store: { internal: true }

volumes: { keys, node1, node2, node3, redis }
