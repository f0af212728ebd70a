# Three nodes, each with its own volume:
#
#   npm ci && npm run image
#   dist/mufakat init keys --nodes node1=node1:9001,node2=node2:9001,node3=node3:9001
#   sudo chown 65532 keys/node* keys/access.json
#   docker-compose -f deploy/compose.yaml up -d
#
# They serve https://localhost:8001, 8002 and 8003. Clients need keys/ca.pem and a token, at first keys/admin.token.
#
# docs/operating/containers.md says how to upgrade, repair and restore the cluster, and how the profile `five` adds two nodes.
# `docker compose` (v2) takes the same commands.
x-cluster: &cluster
  MUFAKAT_PEERS: node1=node1:9001,node2=node2:9001,node3=node3:9001
x-joiner: &joiner
  MUFAKAT_JOIN: ${JOIN_URL:-https://node1:8001,https://node2:8001}
  # A short-lived admin token, needed only until the node has joined. The founders must not get it, or Compose recreates them.
  MUFAKAT_TOKEN: ${JOIN_TOKEN:-}

services:
  node1:
    extends: &node { file: compose.node.yaml, service: node }
    environment: { <<: *cluster, MUFAKAT_ID: node1, MUFAKAT_TLS: /run/secrets/node1.tls.pem }
    ports: ["127.0.0.1:${PORT1:-8001}:8001"]
    volumes: ["node1:/var/lib/mufakat"]
    secrets: [access.json, node1.tls.pem]
  node2:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node2, MUFAKAT_TLS: /run/secrets/node2.tls.pem }
    ports: ["127.0.0.1:${PORT2:-8002}:8001"]
    volumes: ["node2:/var/lib/mufakat"]
    secrets: [access.json, node2.tls.pem]
  node3:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node3, MUFAKAT_TLS: /run/secrets/node3.tls.pem }
    ports: ["127.0.0.1:${PORT3:-8003}:8001"]
    volumes: ["node3:/var/lib/mufakat"]
    secrets: [access.json, node3.tls.pem]
  node4:
    extends: *node
    profiles: [five]
    environment:
      { <<: *joiner, MUFAKAT_PEERS: "node4=node4:9001", MUFAKAT_ID: node4, MUFAKAT_TLS: /run/secrets/node4.tls.pem }
    ports: ["127.0.0.1:${PORT4:-8004}:8001"]
    volumes: ["node4:/var/lib/mufakat"]
    secrets: [access.json, node4.tls.pem]
  node5:
    extends: *node
    profiles: [five]
    environment:
      { <<: *joiner, MUFAKAT_PEERS: "node5=node5:9001", MUFAKAT_ID: node5, MUFAKAT_TLS: /run/secrets/node5.tls.pem }
    ports: ["127.0.0.1:${PORT5:-8005}:8001"]
    volumes: ["node5:/var/lib/mufakat"]
    secrets: [access.json, node5.tls.pem]

volumes: { node1, node2, node3, node4, node5 }

# Each node gets only its own keys. The CA's key and the admin token stay on the host.
secrets:
  access.json: { file: "${KEYS:-../keys}/access.json" }
  node1.tls.pem: { file: "${KEYS:-../keys}/node1.tls.pem" }
  node2.tls.pem: { file: "${KEYS:-../keys}/node2.tls.pem" }
  node3.tls.pem: { file: "${KEYS:-../keys}/node3.tls.pem" }
  node4.tls.pem: { file: "${KEYS:-../keys}/node4.tls.pem" }
  node5.tls.pem: { file: "${KEYS:-../keys}/node5.tls.pem" }
