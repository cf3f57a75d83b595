# The image of the DaemonSet. From the top of a clone:
#   docker build -f docs/deploy/Dockerfile -t flannelette:0.13.0-dev .
# package-lock.json pins the npm packages, and the tag pins Node.js.
ARG BUILD_IMAGE=docker.io/library/node:24.24.1-bookworm
# The image's nft reads the rules that the host's nft wrote. Debian 12's nft 1.0.6 crashes on named sets of nft 1.1.
ARG BASE_IMAGE=docker.io/library/debian:13-slim

FROM ${BUILD_IMAGE} AS modules
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund

FROM ${BASE_IMAGE} AS system
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    iproute2 iptables nftables ethtool iputils-ping conntrack libpcap0.8t64 wireguard-tools wireguard-go \
 && rm -rf /var/lib/apt/lists/* \
 && mkdir -p /opt/iptables-legacy \
 && for name in iptables ip6tables; do for verb in '' -save -restore; do \
      ln -s /usr/sbin/xtables-legacy-multi /opt/iptables-legacy/$name$verb; done; done

FROM modules AS build
COPY . .
# Node.js comes with a symbol table that only a debugger reads. Each node also keeps a copy of it for the CNI plugin.
RUN npm run dist -- --out /release --node "$(node -p process.execPath)" \
 && mkdir /tree && tar -xzf /release/*.tar.gz -C /tree --strip-components=1 \
 && rm -r /tree/install /tree/share /tree/lib/systemd \
 && strip /tree/lib/flannelette/node

FROM system
COPY --from=build /tree /opt/flannelette
COPY --chmod=755 src/build/package/image-launcher.sh /usr/local/bin/flannelette
ENV LANG=C.UTF-8
ENTRYPOINT ["flannelette"]
CMD ["--help"]
