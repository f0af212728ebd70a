# The image of compose.yaml, for development. It builds the executable from the sources, and keeps a shell and Node.
#
# These stages are not in ../Dockerfile, because the legacy builder would then run them for the production image too.
ARG NODE_IMAGE=node:26-trixie-slim

FROM ${NODE_IMAGE} AS build
WORKDIR /build
COPY package.json package-lock.json ./
# The project's own install script needs the sources, so every edit would repeat the download. Only Bun's is needed.
RUN npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier --cache /tmp/npm && npm rebuild bun && rm -r /tmp/npm
COPY LICENSE tsconfig.json ./
COPY deploy/build deploy/build
COPY routes routes
COPY src src
RUN npm run --no-update-notifier build

FROM ${NODE_IMAGE}
RUN mkdir -p /keys /var/lib/mufakat /opt/mufakat && chown node:node /keys /var/lib/mufakat
COPY --chown=node:node deploy/local/seed.mjs deploy/sample-origin.json /opt/mufakat/
COPY --from=build /build/dist/mufakat /usr/local/bin/mufakat
USER node
WORKDIR /var/lib/mufakat
