// Debian's Redis, ZooKeeper, etcd and PostgreSQL use the names of their containers, across a host with Docker and one with Podman.
// Each has the configuration of its own manual, and the last two also the recipes of docs/names.md.
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect, type TestContext, test } from 'vitest'
import { run } from '../../../src/host/command.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import { ComposeSite } from '../../support/package/compose-site.ts'
import { MANAGER_ROOTS } from '../../support/package/container-host.ts'
import { nameServerOf } from '../../support/package/names-recipe.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { type Engine, JOIN_LINE } from '../../support/package/web-container.ts'

/** test/support/setup.sh unpacks the servers there. */
const SERVERS_ROOT = '/var/cache/flannelette-test/trixie-servers'
const IMAGE = 'localhost/servers'
const POLL = { timeout: 240_000, interval: 2000 }
const MEMBERS = [1, 2, 3]

/** Arguments: root, shared folder. The containers mount /usr, so that the image is small. */
const PACK_IMAGE = `
cp -a "$0/usr" "$1/usr"
cd "$(mktemp -d)"
cp -a "$0"/{bin,etc,lib,lib64} .
mkdir -m 1777 usr tmp
printf 'root:x:0:0::/:/bin/sh\\npostgres:x:100:100::/tmp:/bin/sh\\n' >etc/passwd
echo 'hosts: files dns' >etc/nsswitch.conf
chmod 755 .
tar -cf "$1/servers.tar" .
rm -r "$PWD"`

/** The first two members of each cluster are neighbours. */
const hostOf = (member: number): number => (member < 3 ? 1 : 2)

class Servers {
  readonly shared = temporaryDirectory()
  readonly site: ComposeSite
  readonly #engines: readonly Engine[]
  readonly #hosts = new Map<string, number>()

  constructor(engines: readonly [Engine, Engine], context: TestContext) {
    const obstacle = packageObstacle(...Object.values(MANAGER_ROOTS), SERVERS_ROOT)
    if (obstacle !== null) context.skip(obstacle)
    this.#engines = engines
    this.site = new ComposeSite(engines[0], [{ debian: 12 }, { debian: 13, engine: engines[1] }], this.shared)
    mkdirSync(`${this.shared}/conf`)
  }

  async connect(): Promise<void> {
    await packInto(this.shared)
    await run(['bash', '-ec', PACK_IMAGE, SERVERS_ROOT, this.shared], { timeoutMs: 600_000 })
    const [first, second] = await Promise.all([this.site.install(1), this.site.install(2)])
    await second.run(JOIN_LINE.exec(await first.run('flannelette init 2>&1'))![0])
    for (const number of [1, 2]) await this.#engine(number, `import --change 'ENV PATH=/usr/bin' servers.tar ${IMAGE}`)
  }

  /** Nothing restarts a container, so its first attempt to listen must succeed. */
  async start(number: number, name: string, script: string, options = ''): Promise<void> {
    this.#hosts.set(name, number)
    writeFileSync(`${this.shared}/conf/${name}.sh`, script)
    await this.#engine(
      number,
      `run -d --name ${name} --network flannelette --stop-signal KILL -v /mnt/usr:/usr:ro -v /mnt/conf:/conf:ro \
        ${options} ${IMAGE} sh -e /conf/${name}.sh`,
    )
  }

  async nameServerOption(number: number): Promise<string> {
    return `--dns ${await nameServerOf(this.site.host(number))}`
  }

  /** Runs a command of the engine on a container. */
  on(name: string, command: string, words = ''): Promise<string> {
    return this.#engine(this.#hosts.get(name)!, `${command} ${name} ${words} 2>&1`)
  }

  async removeAll(): Promise<void> {
    for (const name of this.#hosts.keys()) await this.on(name, 'rm --force')
    this.#hosts.clear()
  }

  #engine(number: number, words: string): Promise<string> {
    return this.site.host(number).run(`${this.#engines[number - 1]} ${words}`)
  }
}

const SENTINEL = `
busybox cat >/tmp/sentinel.conf <<END
sentinel resolve-hostnames yes
sentinel monitor mymaster redis1.any.internal 6379 2
sentinel down-after-milliseconds mymaster 5000
sentinel failover-timeout mymaster 60000
sentinel parallel-syncs mymaster 1
END
exec redis-server /tmp/sentinel.conf --sentinel`

async function expectSentinelFailover(servers: Servers): Promise<void> {
  const redis = 'cd /tmp; exec redis-server --protected-mode no'
  await servers.start(1, 'redis1', `${redis} --bind redis1.any.internal`)
  for (const member of [2, 3]) {
    await servers.start(hostOf(member), `redis${member}`, `${redis} --replicaof redis1.any.internal 6379`)
  }
  for (const member of MEMBERS) await servers.start(hostOf(member), `sentinel${member}`, SENTINEL)
  const ask = (member: number, words: string) => servers.on(`sentinel${member}`, 'exec', `redis-cli ${words}`)
  const master = async () => (await ask(3, '-p 26379 sentinel get-master-addr-by-name mymaster')).split('\n')[0]
  for (const member of MEMBERS) {
    await expect.poll(() => ask(member, '-p 26379 info sentinel'), POLL).toMatch(/status=ok.*slaves=2,sentinels=3/)
    await expect
      .poll(() => ask(member, '-p 26379 sentinel replicas mymaster'), POLL)
      .not.toMatch(/[so]_down|disconnected/)
  }
  const first = await master()
  expect(await ask(3, `-h ${first} set visits 1`)).toBe('OK')
  for (const name of ['redis2', 'redis3']) {
    await expect.poll(() => servers.on(name, 'exec', 'redis-cli get visits'), POLL).toBe('1')
  }

  await servers.on('redis1', 'stop')
  await expect.poll(master, POLL).not.toBe(first)
  await expect.poll(async () => ask(3, `-h ${await master()} incr visits`), POLL).toBe('2')
  await servers.on('redis1', 'start')
  await expect.poll(() => ask(3, '-h redis1.any.internal get visits'), POLL).toBe('2')
}

const zooKeeper = (member: number): string => `
echo ${member} >/tmp/myid
busybox cat >/tmp/zoo.cfg <<END
tickTime=2000
dataDir=/tmp
clientPort=2181
initLimit=30
syncLimit=10
admin.enableServer=false
${MEMBERS.map((each) => `server.${each}=zoo${each}.any.internal:2888:3888`).join('\n')}
END
exec /usr/lib/jvm/default-java/bin/java -Xmx64m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \\
  -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar org.apache.zookeeper.server.quorum.QuorumPeerMain /tmp/zoo.cfg`

async function expectZooKeeperQuorum(servers: Servers): Promise<void> {
  await Promise.all(MEMBERS.map((member) => servers.start(hostOf(member), `zoo${member}`, zooKeeper(member))))
  const script = `for n in 1 2 3; do echo srvr | busybox nc -w 5 zoo$n.any.internal 2181; done | sed -n 's/^Mode: //p' | sort | xargs`
  const modes = () => servers.site.host(2).run(script)
  await expect.poll(modes, POLL).toBe('follower follower leader')
  await servers.site.host(1).run('systemctl restart flannelette-names')
  await servers.on('zoo1', 'restart')
  await expect.poll(modes, POLL).toBe('follower follower leader')
}

const CERTIFICATES = `cd "$0"
new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
$new -subj /CN=ca -keyout ca.key -out ca.crt
${MEMBERS.map(
  (member) => `$new -subj /CN=etcd${member} -CA ca.crt -CAkey ca.key -keyout etcd${member}.key -out etcd${member}.crt \
    -addext subjectAltName=DNS:etcd${member}.any.internal,DNS:etcd${member}.host${hostOf(member)}.internal`,
).join('\n')}`

const etcd = (name: string): string => `exec etcd --name ${name} --data-dir /tmp/data \
  --initial-advertise-peer-urls https://${name}.any.internal:2380 --listen-peer-urls https://0.0.0.0:2380 \
  --advertise-client-urls http://${name}.any.internal:2379 --listen-client-urls http://0.0.0.0:2379 \
  --initial-cluster ${MEMBERS.map((each) => `etcd${each}=https://etcd${each}.any.internal:2380`).join()} \
  --peer-client-cert-auth --peer-trusted-ca-file /conf/ca.crt --peer-cert-file /conf/${name}.crt --peer-key-file /conf/${name}.key`

async function expectEtcdWithPeerTls(servers: Servers): Promise<void> {
  await run(['sh', '-ec', CERTIFICATES, `${servers.shared}/conf`])
  for (const member of MEMBERS) {
    const [name, number] = [`etcd${member}`, hostOf(member)]
    await servers.start(number, name, etcd(name), await servers.nameServerOption(number))
  }
  await expect.poll(() => servers.on('etcd1', 'exec', 'etcdctl put visits 1'), POLL).toBe('OK')
  await expect.poll(() => servers.on('etcd3', 'exec', 'etcdctl get --print-value-only visits'), POLL).toBe('1')
  // The neighbours must admit each other too.
  await servers.on('etcd3', 'stop')
  await expect.poll(() => servers.on('etcd2', 'exec', 'etcdctl put visits 2'), POLL).toBe('OK')
}

const POSTGRES = `PATH=$(echo /usr/lib/postgresql/*/bin)
initdb --no-sync --auth reject /tmp/data
for name in far.host2.internal near.host1.internal near.flannelette near; do echo "host all all $name trust"; done >/tmp/data/pg_hba.conf
exec postgres -D /tmp/data -k /tmp -c listen_addresses=pg.any.internal`

async function expectPostgresToKnowClients(servers: Servers): Promise<void> {
  await servers.start(1, 'pg', POSTGRES, `--user 100 ${await servers.nameServerOption(1)}`)
  const clients = { near: 1, far: 2, stranger: 2 }
  for (const [name, number] of Object.entries(clients)) await servers.start(number, name, 'exec busybox sleep 3600')
  const select = (client: string) =>
    servers.on(
      client,
      'exec',
      `sh -c '/usr/lib/postgresql/*/bin/psql -h pg.any.internal -U postgres -Atc "select 1" || :'`,
    )
  for (const client of ['far', 'near']) await expect.poll(() => select(client), POLL).toBe('1')
  expect(await select('stranger')).toContain('no pg_hba.conf entry')
}

test.for([
  { on12: 'docker', on13: 'podman' },
  { on12: 'podman', on13: 'docker' },
] as const)(
  'real servers use their names, with $on12 on Debian 12 and $on13 on Debian 13',
  { timeout: 2_700_000 },
  async ({ on12, on13 }, context) => {
    const servers = new Servers([on12, on13], context)
    await servers.connect()
    const trials = [expectSentinelFailover, expectZooKeeperQuorum, expectEtcdWithPeerTls, expectPostgresToKnowClients]
    for (const trial of trials) {
      await trial(servers)
      await servers.removeAll()
    }
  },
)
