// Upgrades of the chart that cannot work, under real kubelets: each must halt at its first node, and every node must forward
// afterwards. The tests run in their order, and each undoes its change.
import { expect, test } from 'vitest'
import { NODES, type NodeName } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { DAEMON_SET, daemonLogs, daemonPods, installChart, rolledOut } from '../support/cluster/install.ts'
import { inNamespace, pingsLostDuring, readyPods, statusOn } from '../support/cluster/rollouts.ts'
import { until } from '../support/cluster/until.ts'
import { signalAtLine } from '../support/scenarios/self-signal.ts'

const BUSY_PORT = 4789
/** Longer than the readiness probe takes to fail twice, after which Kubernetes would go on to the next node. */
const HALT_MS = 12_000

const cluster = clusterUnderTest({}, async (started) => {
  const holdPort = `require('node:dgram').createSocket('udp4').bind(${BUSY_PORT})`
  for (const node of NODES) started.startOn(node, ['env', process.execPath, '--eval', holdPort])
  await installChart(started, { set: ['minReadySeconds=0'] })
  await rolledOut(started)
})

const upgrade = (...set: string[]) => installChart(cluster(), { set: ['minReadySeconds=0', ...set] })
const logs = () => daemonLogs(cluster())
const logSays = (text: string) => until(text, async () => (await logs()).includes(text))
const podsSay = (text: RegExp) => until(`${text}`, async () => text.test(JSON.stringify(await daemonPods(cluster()))))

async function networkUnavailable(node: NodeName): Promise<string> {
  const query = 'jsonpath={.status.conditions[?(@.type=="NetworkUnavailable")].status}'
  return cluster().kubectl(['get', `node/${node}`, `--output=${query}`])
}

async function conditionsOfNodes(): Promise<string[]> {
  const statuses = await Promise.all(NODES.map((node) => statusOn(cluster(), node)))
  return statuses.flatMap(({ conditions }) => conditions.map(({ code }: { code: string }) => code))
}

/** Applies the values, checks the halt once `hasFailed` resolves, and undoes them. Resolves with the number of lost pings. */
async function haltsAndIsUndone(what: string, values: readonly string[], hasFailed: () => Promise<unknown>) {
  const oldPods = await readyPods(cluster())
  const lost = await pingsLostDuring(cluster(), what, async () => {
    await upgrade(...values)
    await hasFailed()
    expect(await readyPods(cluster())).toEqual(oldPods)
    expect(await daemonPods(cluster())).toHaveLength(NODES.length + 1)
    for (const node of NODES) {
      expect(await statusOn(cluster(), node)).toMatchObject({ health: { ready: true }, node: { port: 8472 } })
      expect(await networkUnavailable(node)).toBe('False')
    }
  })
  await upgrade()
  await rolledOut(cluster())
  expect(await readyPods(cluster())).toEqual(oldPods)
  return lost
}

test.each([
  ['a port that another program has', [`backend.Port=${BUSY_PORT}`], `${BUSY_PORT} is in use`],
  [
    'a backend whose program is missing',
    ['backend.Type=wireguard', 'args={--ip-masq,--dataplane=userspace,--wireguard-program=absent-go}'],
    '`absent-go` is missing',
  ],
  ['an interface that does not exist', ['args={--ip-masq,--iface=missing0}'], 'missing0'],
  ['a network without the podCIDRs', ['podCidr=10.200.0.0/16'], 'outside Network'],
])('%s halts the rollout, and loses no ping', async (what, values, cause) => {
  expect(await haltsAndIsUndone(what, values, () => logSays(cause))).toBe(0)
})

test('an image that does not exist halts the rollout, and loses no ping', async () => {
  const values = ['image.repository=localhost/mistyped']
  expect(await haltsAndIsUndone('a missing image', values, () => podsSay(/ErrImagePull|ImagePullBackOff/))).toBe(0)
})

test('a successor that is killed after it has stopped the old daemon halts the rollout, and the old pod forwards again', async () => {
  const killAfterLease = signalAtLine('lease-acquired', 'SIGKILL').replace(',', '\\,')
  const values = ['backend.Type=host-gw', 'env[0].name=NODE_OPTIONS', `env[0].value=${killAfterLease}`]
  await haltsAndIsUndone('a crash after the stop of the old daemon', values, async () => {
    await until('the way back', async () => (await conditionsOfNodes()).includes('change-failed'))
    const sinceMs = performance.now()
    await until('the probes', () => performance.now() - sinceMs > HALT_MS)
    expect((await logs()).match(/stopped the running daemon/g)).toHaveLength(1)
  })
})

test('a change to wireguard-go, a restart with it and an explicit end of encryption roll out', async () => {
  const rollOut = async (change: () => Promise<unknown>, dataplane: string) => {
    await change()
    await rolledOut(cluster())
    for (const node of NODES) {
      await until(`${dataplane} on ${node}`, async () => {
        const status = await statusOn(cluster(), node)
        return status.state === 'ready' && status.dataplane === dataplane
      })
    }
  }
  const wireguard = ['maxSurge=2', 'backend.Type=wireguard', 'args={--ip-masq,--dataplane=userspace}']
  await rollOut(() => upgrade(...wireguard), 'wireguard')
  await pingsLostDuring(cluster(), 'a restart with wireguard-go', () =>
    rollOut(() => inNamespace(cluster(), 'rollout', 'restart', DAEMON_SET), 'wireguard'),
  )
  await upgrade('maxSurge=2')
  await logSays('this node has encrypted its traffic')
  for (const node of NODES) expect((await statusOn(cluster(), node)).dataplane).toBe('wireguard')
  await pingsLostDuring(cluster(), 'from wireguard to vxlan', () =>
    rollOut(() => upgrade('maxSurge=2', 'endEncryption=1'), 'userspace'),
  )
})
