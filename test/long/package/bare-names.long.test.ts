// Compose projects that each call their service `db` by that bare name, side by side, with Debian's engines and Compose.
import { expect, test } from 'vitest'
import { linesOf } from '../../support/host/own-namespace.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { NamedProjects } from '../../support/package/named-projects.ts'
import { packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, type Engine, HOST_POLL } from '../../support/package/web-container.ts'

const FOUR_LINES = 'networks: {default: {name: flannelette, external: true}}'
const TWO_NETWORKS = 'networks: {default: {}, flannelette: {external: true}}'
const BOTH = '[default, flannelette]'
/** Asks from its first moment on. With Podman 4, the file lacks a line break. */
const ASK = 'while :; do wget -qO- http://db/etc/hostname 2>/dev/null || echo failed; echo; busybox sleep 0.5; done'

/** The names sort before and behind `flannelette`, which decides the network that Docker asks first. */
const PROJECTS = {
  blog: { db: '[default]', app: '[default]', networks: FOUR_LINES },
  wiki: { db: '[default]', app: '[default]', networks: FOUR_LINES },
  shop: { db: BOTH, app: BOTH, networks: TWO_NETWORKS },
  mail: { db: '[default]', app: BOTH, networks: TWO_NETWORKS },
}
type Project = keyof typeof PROJECTS

class ProjectHost {
  readonly #host: CleanMachine
  readonly #engine: Engine
  readonly #number: number

  constructor(host: CleanMachine, engine: Engine, number: number) {
    this.#host = host
    this.#engine = engine
    this.#number = number
  }

  run(words: string): Promise<string> {
    return this.#host.run(`${this.#engine} ${words}`)
  }

  /** Each host has its own projects. */
  name(project: Project, service: string): string {
    return `${project}${this.#number}-${service}`
  }

  async compose(project: Project, command: string): Promise<void> {
    const { db, app, networks } = PROJECTS[project]
    const common = (service: string) =>
      `image: ${BUSYBOX_IMAGE}, stop_signal: SIGKILL, container_name: ${this.name(project, service)}`
    await this.#host.run(`mkdir -p /srv/${project}${this.#number}; cd $_; cat >compose.yaml <<'END'
services:
  db: {${common('db')}, networks: ${db}, hostname: of-${project}, command: httpd -f}
  app: {${common('app')}, networks: ${app}, command: [sh, -c, '${ASK}']}
  idle: {${common('idle')}, networks: ${app}, command: httpd -f}
${networks}
END
${this.#engine}-compose ${command}`)
  }

  async responses(project: Project): Promise<string[]> {
    return linesOf(await this.run(`logs ${this.name(project, 'app')}`))
  }

  /** Waits for further responses that all are this one, and checks that no other project has ever responded. */
  async expectResponses(project: Project, last = `of-${project}`): Promise<void> {
    const count = (await this.responses(project)).length
    const latest = async () => (await this.responses(project)).slice(count).slice(-4)
    await expect.poll(latest, { ...HOST_POLL, message: this.name(project, 'app') }).toEqual(Array(4).fill(last))
    const all = await this.responses(project)
    expect(
      all.filter((line) => line !== 'failed' && line !== `of-${project}`),
      this.name(project, 'app'),
    ).toEqual([])
  }

  async expectToReach(client: string, server: string, response: string): Promise<void> {
    const fetch = () => this.run(`exec ${client} wget -qO- http://${server}/etc/hostname`)
    await expect.poll(fetch, { ...HOST_POLL, message: `${client} to ${server}` }).toBe(response)
  }
}

async function expectBareNames(host: ProjectHost, number: number): Promise<void> {
  const projects = Object.keys(PROJECTS) as Project[]
  await host.compose('blog', 'up -d')
  await host.compose('wiki', 'up -d app')
  await host.expectResponses('wiki', 'failed')
  for (const project of projects.slice(1)) await host.compose(project, 'up -d')
  for (const project of projects) await host.expectResponses(project)

  const other = host.name('blog', 'db')
  const address = await host.run(`inspect --format '{{.NetworkSettings.Networks.flannelette.IPAddress}}' ${other}`)
  for (const server of [other, `db.blog${number}.any.internal`]) {
    await host.expectToReach(host.name('wiki', 'app'), server, 'of-blog')
  }
  await host.expectToReach(host.name('wiki', 'idle'), address, 'of-blog')
  const once = await host.run(`run --rm --network flannelette ${BUSYBOX_IMAGE} wget -qO- http://${other}/etc/hostname`)
  expect(once, 'a container without a project').toBe('of-blog')

  await host.run(`stop ${host.name('wiki', 'db')}`)
  await host.run(`restart ${host.name('wiki', 'app')}`)
  await host.expectResponses('wiki', 'failed')
  await host.run(`rm ${host.name('wiki', 'db')}`)
  await host.expectResponses('wiki', 'failed')
  for (const project of ['shop', 'mail', 'wiki'] as const) await host.compose(project, 'down')
}

/** The copy has all labels of the service, and the second replica is healthy only while it has a file. */
async function expectOnlyHealthyReplicas(machine: CleanMachine, host: ProjectHost, number: number): Promise<void> {
  const [project, name] = [`blog${number}`, `db.blog${number}.any.internal`]
  const start = `run -d --network flannelette --stop-signal KILL`
  await host.run(`commit ${host.name('blog', 'db')} localhost/copy`)
  await host.run(`${start} --name copy${number} --hostname of-copy localhost/copy httpd -f`)
  await host.run(`${start} --name ${project}-db-2 --hostname of-second --network-alias db \
    --health-cmd 'cat /ready' --health-interval 2s --health-retries 1 --health-timeout 60s localhost/copy httpd -f`)
  const fetch = (server: string) => `busybox wget -qO- http://${server}/etc/hostname`
  await expect.poll(() => machine.run(fetch(`${project}-db-2.any.internal`)), HOST_POLL).toBe('of-second')
  const servers = () => machine.run(`for i in $(seq 30); do ${fetch(name)}; echo; done | sort -u | xargs`)
  expect(await servers()).toBe('of-blog')
  await host.run(`exec ${project}-db-2 sh -c ': >/ready'`)
  await expect.poll(servers, HOST_POLL).toBe('of-blog of-second')
  await host.run(`exec ${project}-db-2 busybox rm /ready`)
  await expect.poll(servers, HOST_POLL).toBe('of-blog')
  await host.run(`rm --force ${project}-db-2`)
}

test.for(['docker', 'podman'] as const)(
  'with %s, a bare name stays in its project, and only healthy replicas have the name of a service',
  { timeout: 2_700_000 },
  async (engine, context) => {
    const hosts = new NamedProjects(engine, context)
    await packInto(hosts.shared)
    await hosts.start('.deb')
    await hosts.onBoth(async (machine, number) => {
      const host = new ProjectHost(machine, engine, number)
      await expectBareNames(host, number)
      await host.expectResponses('blog')
      await host.run(`stop ${host.name('blog', 'app')}`)
      await expectOnlyHealthyReplicas(machine, host, number)
    })

    const second = new ProjectHost(hosts.site.host(2), engine, 2)
    // A container outlives the network, and its bare names must return to the engine.
    const pid = `$(${engine} inspect --format {{.State.Pid}} ${second.name('blog', 'idle')})`
    const tables = `nsenter --target ${pid} --net nft list tables`
    expect(await hosts.site.host(2).run(tables)).toContain('bare-names')
    await hosts.site.host(2).run(`${engine} ps --all --quiet --filter network=flannelette |
      xargs -n 1 ${engine} network disconnect flannelette; flannelette leave --yes`)
    expect(await hosts.site.host(2).run(tables)).not.toContain('bare-names')
    expect(await hosts.site.host(2).run('nft list tables bridge; find /run -maxdepth 1 -name "flannelette-*"')).toBe('')
  },
)
