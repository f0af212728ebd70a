# The node definition that the other Compose files extend. Do not start it directly.
services:
  node:
    image: ${MUFAKAT_IMAGE:-mufakat:latest}
    # Used only if the image is missing. It needs a Linux executable in dist/, so on other systems run `npm run image` first.
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    environment:
      # Where the dashboard, in a browser on the host, reaches the nodes.
      MUFAKAT_PUBLISHED: >-
        node1=127.0.0.1:${PORT1:-8001}, node2=127.0.0.1:${PORT2:-8002}, node3=127.0.0.1:${PORT3:-8003},
        node4=127.0.0.1:${PORT4:-8004}, node5=127.0.0.1:${PORT5:-8005}
      # A node that is told to stop serves on for up to this many seconds while the majority needs it.
      MUFAKAT_STOP_WAIT: "300"
      # Set these only for a command that names the nodes with empty volumes. Compose recreates every node that they reach.
      MUFAKAT_JOIN: ${REJOIN_URL:-}
      MUFAKAT_TOKEN: ${REJOIN_TOKEN:-}
      # Set these only while moving a cluster to TLS and tokens (docs/operating/secure.md).
      MUFAKAT_INSECURE: ${MUFAKAT_INSECURE:-}
      MUFAKAT_PEER_TLS: ${MUFAKAT_PEER_TLS:-}
      MUFAKAT_CLIENT_TLS: ${MUFAKAT_CLIENT_TLS:-}
      MUFAKAT_TLS_PORT: ${MUFAKAT_TLS_PORT:-}
      MUFAKAT_TOKENS: ${MUFAKAT_TOKENS:-}
    # For SQS clients, set SQS_KEY to the absolute path of sqs.key, and give that file to user 65532.
    volumes: ["${SQS_KEY:-/dev/null}:/run/secrets/sqs.key:ro"]
    # Restarts a crashed node. After `docker kill` or `docker stop`, it stays down until `up -d`.
    restart: unless-stopped
    # Leaves time to transfer leadership and shut down after MUFAKAT_STOP_WAIT.
    stop_grace_period: 330s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    mem_limit: ${MUFAKAT_MEMORY:-1g}
    cpus: ${MUFAKAT_CPUS:-2}
    pids_limit: 256
