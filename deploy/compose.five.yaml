# A five-node cluster. Locks and the cache survive two failed nodes. Queues survive one, and so does the ledger, even if it lies.
#
#   dist/mufakat init keys-five --nodes node1=node1:9001,node2=node2:9001,node3=node3:9001,node4=node4:9001,node5=node5:9001
#   sudo chown 65532 keys-five/node* keys-five/access.json keys-five/genesis.json
#   docker-compose -p mufakat-five -f deploy/compose.five.yaml up -d
#
# For queues to survive two failed nodes as well, then run `mufakat cluster replicas all`.
#
# `-p` gives this cluster its own volumes. Without it, the Compose files here share volumes and nodes reject the data.
x-cluster: &cluster
  MUFAKAT_PEERS: node1=node1:9001,node2=node2:9001,node3=node3:9001,node4=node4:9001,node5=node5:9001
  MUFAKAT_GENESIS: /run/secrets/genesis.json

services:
  node1:
    extends: &node { file: compose.node.yaml, service: node }
    environment: { <<: *cluster, MUFAKAT_ID: node1, MUFAKAT_SECRETS: /run/secrets/node1.secrets.json }
    ports: ["127.0.0.1:${PORT1:-8001}:8001"]
    volumes: ["node1:/var/lib/mufakat"]
    secrets: [access.json, genesis.json, node1.secrets.json, node1.tls.pem]
  node2:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node2, MUFAKAT_SECRETS: /run/secrets/node2.secrets.json }
    ports: ["127.0.0.1:${PORT2:-8002}:8001"]
    volumes: ["node2:/var/lib/mufakat"]
    secrets: [access.json, genesis.json, node2.secrets.json, node2.tls.pem]
  node3:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node3, MUFAKAT_SECRETS: /run/secrets/node3.secrets.json }
    ports: ["127.0.0.1:${PORT3:-8003}:8001"]
    volumes: ["node3:/var/lib/mufakat"]
    secrets: [access.json, genesis.json, node3.secrets.json, node3.tls.pem]
  node4:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node4, MUFAKAT_SECRETS: /run/secrets/node4.secrets.json }
    ports: ["127.0.0.1:${PORT4:-8004}:8001"]
    volumes: ["node4:/var/lib/mufakat"]
    secrets: [access.json, genesis.json, node4.secrets.json, node4.tls.pem]
  node5:
    extends: *node
    environment: { <<: *cluster, MUFAKAT_ID: node5, MUFAKAT_SECRETS: /run/secrets/node5.secrets.json }
    ports: ["127.0.0.1:${PORT5:-8005}:8001"]
    volumes: ["node5:/var/lib/mufakat"]
    secrets: [access.json, genesis.json, node5.secrets.json, node5.tls.pem]

volumes: { node1, node2, node3, node4, node5 }

# Each node gets only its own keys. The CA's key and the admin token stay on the host.
secrets:
  access.json: { file: "${KEYS:-../keys-five}/access.json" }
  genesis.json: { file: "${KEYS:-../keys-five}/genesis.json" }
  node1.tls.pem: { file: "${KEYS:-../keys-five}/node1.tls.pem" }
  node1.secrets.json: { file: "${KEYS:-../keys-five}/node1.secrets.json" }
  node2.tls.pem: { file: "${KEYS:-../keys-five}/node2.tls.pem" }
  node2.secrets.json: { file: "${KEYS:-../keys-five}/node2.secrets.json" }
  node3.tls.pem: { file: "${KEYS:-../keys-five}/node3.tls.pem" }
  node3.secrets.json: { file: "${KEYS:-../keys-five}/node3.secrets.json" }
  node4.tls.pem: { file: "${KEYS:-../keys-five}/node4.tls.pem" }
  node4.secrets.json: { file: "${KEYS:-../keys-five}/node4.secrets.json" }
  node5.tls.pem: { file: "${KEYS:-../keys-five}/node5.tls.pem" }
  node5.secrets.json: { file: "${KEYS:-../keys-five}/node5.secrets.json" }
