// Hosts with Debian, systemd, Podman and a disabled Docker on one switch. A reboot keeps the disk of a host, and gives it a
// new network stack.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { execIn, ip, ownNamespace } from '../host/own-namespace.ts'
import { CleanMachine } from './clean-machine.ts'

/** test/support/setup.sh installs them. */
export const CONTAINER_ROOTS = {
  12: '/var/cache/flannelette-test/bookworm-containers',
  13: '/var/cache/flannelette-test/trixie-containers',
} as const

/** The same with Compose, redis, and with firewalld, ufw and NetworkManager, which are disabled. */
export const MANAGER_ROOTS = {
  12: '/var/cache/flannelette-test/bookworm-managers',
  13: '/var/cache/flannelette-test/trixie-managers',
} as const

export const GATEWAY = '192.0.2.254'
export const OUTSIDE_SERVER = [process.execPath, join(import.meta.dirname, 'outside-server.mjs')]

/**
 * What Podman needs inside another container, and BusyBox under the name that it has in a registry. Podman 4 chooses its
 * network backend in its first command, and takes CNI if it has an image then. The image's /page fills several packets.
 */
const PREPARE = `
cat >/etc/containers/containers.conf <<END
[containers]
cgroups = "disabled"
keyring = false
default_ulimits = []
[engine]
cgroup_manager = "cgroupfs"
END
podman network ls
mkdir -p /tmp/image/bin
cp /bin/busybox /tmp/image/bin
seq 5000 >/tmp/image/page
for applet in httpd wget cat sh; do ln -s busybox /tmp/image/bin/$applet; done
tar -c -C /tmp/image . | podman import --quiet --change 'ENV PATH=/bin' - docker.io/library/busybox
systemctl enable podman-restart.service`

/** Gives Docker what Podman has above: a runtime that asks for neither a keyring nor cgroups, and the image. */
const START_DOCKER = `
cat >/usr/local/bin/nested-crun <<'END'
#!/bin/bash
for word; do
  words+=("$word")
  [ "$word" != create ] || words+=(--no-new-keyring)
done
exec crun --cgroup-manager=disabled "\${words[@]}"
END
chmod +x /usr/local/bin/nested-crun
cat >/etc/docker/daemon.json <<END
{
  "exec-opts": ["native.cgroupdriver=cgroupfs"],
  "default-runtime": "nested",
  "runtimes": { "nested": { "path": "/usr/local/bin/nested-crun" } }
}
END
systemctl enable --now containerd docker.socket docker
podman save docker.io/library/busybox | docker load`

/** Afterwards Docker runs as after its installation, also after a reboot. */
export async function startDocker(host: CleanMachine): Promise<void> {
  await host.run(START_DOCKER)
}

/** Boots a host to its default target. Commands run in `shared`. */
export async function bootContainerHost(
  name: string,
  namespace: string,
  root: string,
  shared: string,
): Promise<CleanMachine> {
  const machine = await CleanMachine.boot(namespace, shared, { root, target: 'default.target' })
  // The engines would replace a name server on loopback with a public one.
  await machine.run(`echo nameserver ${GATEWAY} >/etc/resolv.conf`)
  await machine.run(`echo ${name} >/etc/hostname; hostname ${name}\n${PREPARE}`)
  return machine
}

/** Runs a program in a namespace until the test ends. */
export function serveIn(namespace: string, ...program: string[]): void {
  const server = spawn('ip', ['netns', 'exec', namespace, ...program], { stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(server, 'exit')
  onTestFinished(async () => {
    server.kill()
    await ended
  })
}

export class Switch {
  readonly #namespace = ownNamespace()
  readonly #ports = new Set<string>()

  /** The switch is also the gateway. */
  constructor() {
    this.#ip('link add lan up type bridge')
    this.#ip(`address add ${GATEWAY}/24 dev lan`)
  }

  /** Returns a new namespace on the port with this number, which replaces the last one there. */
  connect(number: number, address = `192.0.2.${number}`): string {
    const namespace = ownNamespace()
    const port = `port${number}`
    this.disconnect(number)
    this.#ports.add(port)
    this.#ip(
      `link add ${port} master lan up type veth peer name eth0 address 02:00:00:00:00:0${number} netns ${namespace}`,
    )
    const steps = [
      'echo 0 >/proc/sys/net/ipv4/ip_forward',
      `ip address add ${address}/24 dev eth0`,
      'ip link set eth0 up',
      `ip route add default via ${GATEWAY}`,
    ]
    execIn(namespace, 'sh', '-ec', steps.join('\n'))
    return namespace
  }

  /** Makes the gateway a name server, and the web server outside.test. It has no route to the pods. */
  serveOutside(): void {
    serveIn(this.#namespace, ...OUTSIDE_SERVER, GATEWAY)
  }

  /** Hosts on these ports reach all other ports, but not each other. A new namespace on a port ends that. */
  isolate(...numbers: number[]): void {
    for (const number of numbers) this.#ip(`link set port${number} type bridge_slave isolated on`)
  }

  disconnect(number: number): void {
    if (this.#ports.delete(`port${number}`)) this.#ip(`link delete port${number}`)
  }

  /** Boots a host to its default target. Commands run in `shared`. */
  async boot(number: number, root: string, shared: string, address?: string): Promise<CleanMachine> {
    return bootContainerHost(`host${number}`, this.connect(number, address), root, shared)
  }

  #ip(words: string): void {
    ip('-n', this.#namespace, ...words.split(' '))
  }
}
