// Two hosts with Compose projects whose service `db` responds with its project and host, and a client on each host that keeps
// asking all their names.
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, type TestContext } from 'vitest'
import { linesOf } from '../host/own-namespace.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { SERVICE_PACKAGES } from '../pairs/site-host.ts'
import type { CleanMachine } from './clean-machine.ts'
import { ComposeSite, INSTALLATIONS } from './compose-site.ts'
import { MANAGER_ROOTS } from './container-host.ts'
import { nameServerOf } from './names-recipe.ts'
import { packageObstacle } from './release.ts'
import { BUSYBOX_IMAGE, HOST_POLL, JOIN_LINE } from './web-container.ts'

const HOST_NUMBERS = [1, 2] as const

/**
 * Prints what the container with a name responds, `none` for a name that does not exist, or else `failed`. The second lookup
 * tells a wrong name from an address that has changed hands since the first.
 */
const ASK = `#!/bin/sh
server=$(cat /etc/name-server)
look_up() { timeout 5 busybox nslookup -type=a "$1.internal" "$server" 2>&1 | sed -n 's/.*NXDOMAIN/none/p; 3,$s/^Address: //p' | sort; }
address=$(look_up "$1")
[ "$address" != none ] || exec echo none
page=$(timeout 5 busybox wget -qO- "http://$address/etc/hostname" 2>/dev/null) && [ "$(look_up "$1")" = "$address" ] || page=failed
echo "$page"
`

const WATCH = `#!/bin/sh
while sleep 0.5; do
  for name; do echo "$name $(/mnt/ask "$name")" >>/mnt/responses; done
done
`

const composeFile = (hostname: string): string => `
services:
  db:
    image: ${BUSYBOX_IMAGE}
    command: httpd -f
    hostname: ${hostname}
    stop_signal: SIGKILL
    restart: always
    networks: [flannelette]
networks:
  flannelette:
    external: true`

/** Host 1 has Debian 12, and host 2 has Debian 13. A test may add a host 3 to the site. */
export class NamedProjects {
  readonly site: ComposeSite
  readonly shared = temporaryDirectory()
  readonly #engine: 'docker' | 'podman'

  constructor(engine: 'docker' | 'podman', context: TestContext) {
    const obstacle = packageObstacle(...Object.values(MANAGER_ROOTS), ...Object.values(SERVICE_PACKAGES))
    if (obstacle !== null) context.skip(obstacle)
    this.#engine = engine
    this.site = new ComposeSite(engine, [{ debian: 12 }, { debian: 13 }, { debian: 12 }], this.shared)
    writeFileSync(`${this.shared}/ask`, ASK, { mode: 0o755 })
    writeFileSync(`${this.shared}/watch`, WATCH, { mode: 0o755 })
  }

  onBoth<Result>(step: (host: CleanMachine, number: number) => Promise<Result>): Promise<Result[]> {
    return Promise.all(HOST_NUMBERS.map((number) => step(this.site.host(number), number)))
  }

  /** Installs a package of `shared`, and connects the hosts. */
  async start(kind: keyof typeof INSTALLATIONS): Promise<void> {
    const install = (number: number) => this.site.install(number, INSTALLATIONS[kind])
    const [first, second] = await Promise.all([install(1), install(2)])
    await second.run(JOIN_LINE.exec(await first.run('flannelette init 2>&1'))![0])
    await this.onBoth(async (host) => host.run(`echo ${await nameServerOf(host)} >/etc/name-server`))
  }

  /** Installs Debian's dnsmasq without its service. The hosts reach no mirror. */
  async installDnsmasq(): Promise<void> {
    for (const [debian, folder] of Object.entries(SERVICE_PACKAGES)) {
      const filter = (path: string) => path === folder || /\/dnsmasq-base_[^/]*\.deb$/.test(path)
      cpSync(folder, `${this.shared}/${debian}`, { recursive: true, filter })
    }
    await this.onBoth((host) => host.run('. /etc/os-release; dpkg --install $VERSION_ID/dnsmasq-base_*.deb'))
  }

  /** Runs a command of Compose in the directory of a project, on both hosts. */
  async compose(project: string, command: string): Promise<void> {
    await this.onBoth((host, number) =>
      host.run(`mkdir -p /srv/${project}; cd /srv/${project}
        echo '${composeFile(`${project}-on-host${number}`)}' >compose.yaml
        ${this.#engine}-compose ${command}`),
    )
  }

  /** Waits until both hosts get these responses from both hosts. The keys are names without host and domain. */
  async expectNames(projects: Readonly<Record<string, string | null>>, when: string): Promise<void> {
    const expected = HOST_NUMBERS.flatMap((number) =>
      Object.entries(projects).map(([name, project]) => ({
        name: `${name}.host${number}`,
        response: project === null ? 'none' : `${project}-on-host${number}`,
      })),
    )
    const script = expected.map(({ name }) => `echo "${name} $(./ask ${name})"`).join('\n')
    const lines = expected.map(({ name, response }) => `${name} ${response}`).join('\n')
    await this.onBoth((host) =>
      expect.poll(() => host.run(script), { ...HOST_POLL, timeout: 180_000, message: when }).toBe(lines),
    )
  }

  /** From now on, also after a reboot, both hosts keep asking both hosts for these names. */
  async watch(names: readonly string[]): Promise<void> {
    const all = HOST_NUMBERS.flatMap((number) => names.map((name) => `${name}.host${number}`))
    const unit = `[Service]\nExecStart=/mnt/watch ${all.join(' ')}\n[Install]\nWantedBy=multi-user.target`
    await this.onBoth((host) =>
      host.run(`echo '${unit}' >/etc/systemd/system/watch.service; systemctl enable --now watch`),
    )
  }

  /** Ends the watch, and resolves with the different lines `NAME RESPONSE` that it has seen, sorted. */
  async endWatch(): Promise<string[]> {
    await this.onBoth((host) => host.run('systemctl disable --now watch'))
    const lines = linesOf(readFileSync(`${this.shared}/responses`, 'utf8'))
    // The stop of the unit may end a request before its line.
    return [...new Set(lines)].filter((line) => /\S \S/.test(line)).sort()
  }
}

/** Resolves with the findings of one check of doctor. */
export async function findingsOf(
  host: CleanMachine,
  check: string,
  flags = '',
): Promise<Record<'severity' | 'message' | 'remedy', string>[]> {
  const { findings } = JSON.parse((await host.attempt(`flannelette doctor --json ${flags}`)).stdout)
  return findings.filter((finding: { check: string }) => finding.check === check)
}
