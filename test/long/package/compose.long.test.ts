// The application of docs/containers.md, word for word, with Debian's docker-compose and podman-compose and the real redis.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { codeBlocks } from '../../support/docs/code-blocks.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'
import type { CleanMachine } from '../../support/package/clean-machine.ts'
import { MANAGER_ROOTS, Switch, startDocker } from '../../support/package/container-host.ts'
import { expectRefusal } from '../../support/package/docker-life.ts'
import { packageObstacle, packInto } from '../../support/package/release.ts'
import { BUSYBOX_IMAGE, containersStep, HOST_POLL, JOIN_LINE } from '../../support/package/web-container.ts'
import { textOf } from '../../support/rules/source-tree.ts'

const SECTION = 'An application with Compose'
const EXAMPLE_ADDRESS = '10.244.1.192'
const REBOOTS = 3

/** The hosts reach no registry, so Debian's redis gets the name of the official image. */
const importRedis = (engine: string): string => `
mkdir -p /tmp/redis/data
cp --parents --dereference /usr/bin/redis-server $(ldd /usr/bin/redis-server | grep -o '/\\S*') /tmp/redis
tar -c -C /tmp/redis . | ${engine} import --change 'ENV PATH=/usr/bin' --change 'WORKDIR /data' - docker.io/library/redis`

/** Resolves with the last byte of each address on the network. */
async function usedAddresses(host: CleanMachine, engine: string): Promise<number[]> {
  const format = '{{.NetworkSettings.Networks.flannelette.IPAddress}}'
  const listed = await host.run(`${engine} inspect --format '${format}' $(${engine} ps --quiet)`)
  return listed.split('\n').map((address) => Number(address.split('.')[3]))
}

test.for([
  ['docker', 12, 13],
  ['podman', 12, 13],
  ['podman', 13, 12],
] as const)(
  'with %s, redis on Debian %i serves a web front on Debian %i after each reboot',
  async ([engine, ...versions], context) => {
    const obstacle = packageObstacle(...Object.values(MANAGER_ROOTS))
    if (obstacle !== null) context.skip(obstacle)
    const shared = temporaryDirectory()
    await packInto(shared)
    const lan = new Switch()
    const boot = async (port: number): Promise<CleanMachine> => {
      const host = await lan.boot(port, MANAGER_ROOTS[versions[port - 1]!], shared)
      if (engine === 'docker') await startDocker(host)
      await host.run('dpkg --install flannelette_*.deb')
      return host
    }
    const hosts = await Promise.all([boot(1), boot(2)])
    const [first, second] = hosts
    await first.run(importRedis(engine))
    await second.run(JOIN_LINE.exec(await first.run('flannelette init'))![0])
    const [printed] = await Promise.all(hosts.map((host) => host.run(`flannelette ${engine}-network --fixed-range`)))
    const fixedAddress = /^(\S+) to \S+ are kept/m.exec(printed!)![1]!
    const file = codeBlocks(textOf('docs/containers.md'), 'yaml')[0]!
    writeFileSync(join(shared, 'compose.yaml'), file.replaceAll(EXAMPLE_ADDRESS, fixedAddress))

    const startAnother = `${engine} run -d --network flannelette --restart always --stop-signal KILL ${BUSYBOX_IMAGE} httpd -f`
    for (const [index, host] of hosts.entries()) {
      const up = containersStep(SECTION, index)
      const usesSocket = engine === 'podman' && versions[index] === 12
      await host.run(startAnother)
      await host.run(usesSocket ? containersStep(SECTION, 3) + up : up.replace('docker', engine))
    }
    let visits = 0
    const expectNextVisit = async (): Promise<void> => {
      const visit = async () =>
        Number(/^visit (\d+)/.exec(await first.run(`timeout 5 busybox ${containersStep(SECTION, 2)}`))?.[1])
      await expect.poll(visit, HOST_POLL).toBeGreaterThan(0)
      const count = await visit()
      expect(count).toBeGreaterThan(visits)
      visits = count
    }
    await expectNextVisit()
    for (let reboot = 1; reboot <= REBOOTS; reboot++) {
      await Promise.all(
        hosts.map(async (host, index) => {
          await host.run(startAnother)
          await host.reboot(() => lan.connect(index + 1))
        }),
      )
      await expectNextVisit()
      await expect.poll(() => usedAddresses(first, engine), HOST_POLL).toHaveLength(reboot + 2)
      expect((await usedAddresses(first, engine)).filter((last) => last >= 192)).toEqual([192])
    }

    await first.run(`${engine} rm --force $(${engine} ps --quiet)`)
    await first.run(`${engine} network prune --force`)
    await expectRangeToHold(first, engine)
    await expectFixedIpv6(first, engine)
    await expectNoRangeByDefault(first, engine)
  },
)

const setUpWith = (engine: string, edit: string): string =>
  `sed '${edit}' /run/flannel/subnet.env >/tmp/other.env; flannelette ${engine}-network --subnet-file /tmp/other.env --json`

/** In a small subnet, the engine runs out of addresses before it takes one of the fixed range. */
async function expectRangeToHold(host: CleanMachine, engine: string): Promise<void> {
  const { fixedRanges } = JSON.parse(await host.run(setUpWith(engine, '/SUBNET=/s|/24|/27|')))
  const start = `${engine} run -d --network flannelette --stop-signal KILL`
  await host.run(`for count in $(seq 7); do ${start} ${BUSYBOX_IMAGE} httpd -f || true; done`)
  expect((await usedAddresses(host, engine)).sort()).toEqual([18, 19, 20, 21, 22, 23])
  for (const address of Object.values(fixedRanges[0]))
    await host.run(`${start} --ip ${address} ${BUSYBOX_IMAGE} httpd -f`)
  await host.run(`${engine} rm --force $(${engine} ps --all --quiet)`)
}

async function expectFixedIpv6(host: CleanMachine, engine: string): Promise<void> {
  const addIpv6 = '$a FLANNEL_IPV6_NETWORK=fd00:10:244::/56\\nFLANNEL_IPV6_SUBNET=fd00:10:244:7::1/64'
  const { first } = JSON.parse(await host.run(setUpWith(engine, addIpv6))).fixedRanges[1]
  const addressesWith = (options: string) =>
    host.run(`${engine} run --rm --network flannelette ${options} ${BUSYBOX_IMAGE} busybox ip address`)
  expect(await addressesWith('')).toContain(' fd00:10:244:7:8000::2/65')
  expect(await addressesWith(`--ip6 ${first}`)).toContain(` ${first}/65`)
}

/** Without the flag the engine chooses from all addresses. The flag replaces such a network only when it has no containers. */
async function expectNoRangeByDefault(host: CleanMachine, engine: string): Promise<void> {
  const setUp = setUpWith(engine, '/SUBNET=/s|/24|/27|')
  await host.run(`flannelette ${engine}-network --remove; ${setUp}`)
  await host.run(
    `for count in $(seq 7); do ${engine} run -d --network flannelette --stop-signal KILL ${BUSYBOX_IMAGE} httpd -f; done`,
  )
  await expectRefusal(host, `${setUp} --fixed-range`, 'containers use it')
  expect(JSON.parse(await host.run(setUp))).toMatchObject({ changes: [], fixedRanges: [] })
  await host.run(`${engine} rm --force $(${engine} ps --all --quiet)`)
  expect(await host.run(`${setUp} --fixed-range`)).toContain('created the')
  expect(JSON.parse(await host.run(setUp))).toMatchObject({ changes: [], fixedRanges: [expect.anything()] })
}
