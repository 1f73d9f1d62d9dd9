# docker build .                                             a node, with kv
# docker build --target agent --build-arg KIND=onewire .     an agent, with only the libraries that it needs
# docker build --target house .                              a whole host, from the folder mounted at /house
# docker build --target home-assistant .                     the Home Assistant app: node, broker and web page
# docker build --target owserver .                           a simulated 1-Wire bus
# Everything comes from Debian and from pip's package index, in the versions of distribution/requirements.lock.
FROM debian:12-slim AS python
RUN apt-get update \
    && apt-get install --no-install-recommends -y ca-certificates python3 tzdata \
    && rm -rf /var/lib/apt/lists/*

FROM python AS venv
RUN apt-get update \
    && apt-get install --no-install-recommends -y python3-venv \
    && rm -rf /var/lib/apt/lists/* \
    && python3 -m venv /opt/kvnode

# kvnode alone. Each image adds it after its libraries, so that a change of the source replaces only this layer.
FROM venv AS program
COPY . /src
RUN /opt/kvnode/bin/pip install --no-cache-dir --no-deps --root /program /src

# The lists of libraries. Unlike pyproject.toml, they stay the same in a new version, and so do the layers below.
FROM python AS lists
WORKDIR /lists
COPY pyproject.toml distribution/libraries.py ./
ARG KIND=all
RUN python3 libraries.py pyproject.toml > common.txt \
    && python3 libraries.py pyproject.toml "$KIND" > agent.txt \
    && python3 libraries.py pyproject.toml knx,mdns,onewire,serial,trio > node.txt \
    && python3 libraries.py pyproject.toml hass,mqtt,web > home-assistant.txt

FROM venv AS libraries
WORKDIR /src
COPY distribution/requirements.lock ./
COPY --from=lists /lists/common.txt ./
RUN /opt/kvnode/bin/pip install --no-cache-dir --constraint requirements.lock --requirement common.txt

FROM libraries AS build-agent
COPY --from=lists /lists/agent.txt ./
RUN /opt/kvnode/bin/pip install --no-cache-dir --constraint requirements.lock --requirement agent.txt

FROM libraries AS build-node
COPY --from=lists /lists/node.txt ./
RUN /opt/kvnode/bin/pip install --no-cache-dir --constraint requirements.lock --requirement node.txt

FROM libraries AS build-home-assistant
COPY --from=lists /lists/home-assistant.txt ./
RUN /opt/kvnode/bin/pip install --no-cache-dir --constraint requirements.lock --requirement home-assistant.txt

# An owserver without hardware: two thermometers with fixed values.
FROM debian:12-slim AS owserver
RUN apt-get update \
    && apt-get install --no-install-recommends -y owserver \
    && rm -rf /var/lib/apt/lists/*
USER 65534:65534
EXPOSE 4304
ENTRYPOINT ["owserver", "--foreground", "-p", "0.0.0.0:4304", "--tester=DS18B20,DS18B20"]

FROM python AS base
# With the machine's /run/avahi-daemon mounted, this resolves names that end in .local.
RUN apt-get update \
    && apt-get install --no-install-recommends -y libnss-mdns \
    && rm -rf /var/lib/apt/lists/*
RUN groupadd --system --gid 990 kvnode \
    && useradd --system --uid 990 --gid 990 --home-dir /var/lib/kvnode --create-home kvnode \
    && install -d -o kvnode -g kvnode /run/kvnode /var/lib/kvagents
# No init process would reap the helper of docker exec kv, and its memory would count against the container's limit.
ENV PATH=/opt/kvnode/bin:$PATH \
    KV_HELPER=0
STOPSIGNAL SIGTERM
ENTRYPOINT ["kv"]

# Starts as root to read the app's options, and runs its programs as kvnode.
FROM base AS home-assistant
RUN apt-get update \
    && apt-get install --no-install-recommends -y nginx \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build-home-assistant /opt/kvnode /opt/kvnode
COPY --from=program /program/opt/kvnode /opt/kvnode
COPY distribution/home_assistant/*.py distribution/home_assistant/ingress.conf /app/
WORKDIR /
ENTRYPOINT ["/opt/kvnode/bin/python", "-m", "app.run"]

FROM base AS house
COPY --from=build-agent /opt/kvnode /opt/kvnode
COPY --from=program /program/opt/kvnode /opt/kvnode
# With --user, the house runs as the owner of its files, who can read secrets.yaml. Any user can start an empty volume.
RUN install -d -o kvnode -g kvnode -m 1777 /var/lib/house
ENV XDG_STATE_HOME=/var/lib/house/state \
    XDG_CONFIG_HOME=/var/lib/house/config \
    XDG_RUNTIME_DIR=/dev/shm
USER 990:990
WORKDIR /house
VOLUME /var/lib/house
CMD ["up", "/house"]

FROM base AS agent
# For the service resolver of compose/host.
RUN install -D -o nobody -m 644 /dev/null /var/lib/resolver/resolv.conf
COPY --chown=nobody distribution/follow-resolv-conf /usr/local/bin/
COPY --from=build-agent /opt/kvnode /opt/kvnode
COPY --from=program /program/opt/kvnode /opt/kvnode
# Each agent has its folder KIND-NAME below /var/lib/kvagents.
ENV XDG_STATE_HOME=/var/lib \
    KV_HEALTH_FILE=/dev/shm/kv-health
USER 990:990
WORKDIR /var/lib/kvagents
VOLUME /var/lib/kvagents
# An agent touches the file while its node answers. Simulated devices share the image, but do not run kv.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["sh", "-c", "! grep -qzE '(^|/)kv$' /proc/1/cmdline || find $KV_HEALTH_FILE -newermt '-30 seconds' | grep -q ."]
CMD ["agent", "list"]

FROM base AS node
COPY --from=build-node /opt/kvnode /opt/kvnode
COPY --from=program /program/opt/kvnode /opt/kvnode
# The node must be reachable from other containers, so it starts only once it is secured, and otherwise says how to do that.
ENV KVNODE_DATA=/var/lib/kvnode \
    KVNODE_LISTEN=0.0.0.0:27590 \
    KVNODE_HTTP=127.0.0.1:27591
USER 990:990
WORKDIR /var/lib/kvnode
VOLUME /var/lib/kvnode
EXPOSE 27590
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["python3", "-c", "import http.client as h; c = h.HTTPConnection('127.0.0.1', 27591, timeout=4); c.request('GET', '/healthz'); raise SystemExit(c.getresponse().status != 200)"]
CMD ["node", "run"]
