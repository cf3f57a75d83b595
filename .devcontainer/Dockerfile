# The lab in a container. From the top of a clone:
#   docker build -f .devcontainer/Dockerfile -t flannelette-lab .
#   docker run --rm -it --init --privileged flannelette-lab          # the demo; append `bash` for a shell
# A lab creates network namespaces and writes to their /proc/sys, which needs --privileged.
FROM debian:13-slim AS tools
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
    ca-certificates git nodejs npm iproute2 iputils-ping iperf3 nftables iptables ethtool tcpdump \
 && rm -rf /var/lib/apt/lists/*
ENV LANG=C.UTF-8

FROM tools AS lab
WORKDIR /opt/flannelette
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY . .
RUN npm run build && npm link --no-audit --no-fund
CMD ["flannelette", "lab", "demo"]
