// The lab as an ordinary user, on this machine and with the programs of Debian 12 and 13.
// @module-tag user-namespaces
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdirSync, readFileSync } from 'node:fs'
import { expect, onTestFinished, test } from 'vitest'
import { attempt, run } from '../../../src/host/command.ts'
import { identify, signal, waitGone } from '../../../src/host/process.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { flannelette } from '../../support/lab/daemon-under-test.ts'
import { downAtEnd } from '../../support/lab/lab-under-test.ts'
import { labUser, NOBODY, sharedTmp, USER_LIMIT } from '../../support/lab/lab-user.ts'
import { CONTAINER_ROOTS } from '../../support/package/container-host.ts'
import { packageObstacle } from '../../support/package/release.ts'

const POLL = { timeout: 30_000 }

test('the demo passes, and leaves nothing', async () => {
  const { says, leftovers } = labUser()
  const tour = await says('lab demo --once -v')
  expect(tour).toContain('60 of 60 pings answered')
  expect(tour).toMatch(/bit\/s.*which overlay network/s)
  expect(await leftovers()).toEqual([])
})

test.for([12, 13] as const)('the demo and a fault work with the programs of Debian %i', async (release, context) => {
  const obstacle = packageObstacle(CONTAINER_ROOTS[release])
  if (obstacle !== null) context.skip(obstacle)
  const { says, tries, leftovers } = labUser({ debian: CONTAINER_ROOTS[release] })
  expect(await says('lab demo --once')).toContain('60 of 60 pings answered')

  await says('lab up --hosts 2 --pods 1')
  expect(await says('lab exec pod1.1 -- cat /etc/debian_version')).toMatch(new RegExp(`^${release}\\.`))
  expect((await tries('why pod1.1 pod2.1')).exitCode).toBe(0)
  await says('lab fault cut host2')
  expect((await tries('lab ping pod1.1 pod2.1')).stdout).toContain('lost by fault')
  await says('lab down')
  expect(await leftovers()).toEqual([])
})

test.each(['port', 'vni', 'mac'])('the exercise %s is solved by the commands that solve shows', async (name) => {
  const { command, says, json, leftovers } = labUser()
  await says(`lab exercise start ${name} --seed ada`)
  expect(await json('lab exercise check')).toMatchObject({ passed: false })
  const program = `flannelette() { ${flannelette().join(' ')} "$@"; }`
  for (const line of (await json('lab exercise solve')).commands)
    await run(command(['sh', '-c', `${program}; ${line}`]), USER_LIMIT)
  await expect.poll(() => json('lab exercise check'), POLL).toMatchObject({ passed: true })
  await says('lab exercise stop')
  expect(await leftovers()).toEqual([])
})

test('separate commands use the lab, and down ends all that runs in it', async () => {
  const { tmp, command, says, tries, json, leftovers } = labUser()
  await says('lab up --hosts 2 --pods 1')
  expect(await says('lab status')).toMatch(/host2 +userspace .*ready/)
  expect(await says('lab logs host1')).toContain('ready')
  expect(await says('lab exec pod1.1 -- sh -c', 'uname -n; pwd; ip route')).toContain(
    `pod1.1\n${tmp}\ndefault via 10.244.1.1`,
  )
  expect((await tries('lab exec host1 -- sh -c', 'exit 7')).exitCode).toBe(7)
  expect((await tries('why pod1.1 pod2.1')).exitCode).toBe(0)
  const doctor = await run(command(flannelette('lab', 'shell', 'host1')), {
    ...USER_LIMIT,
    input: 'flannelette doctor; true',
  })
  expect(doctor).toContain('checks')
  expect(doctor).not.toContain('/etc/cni')
  expect(await tries('lab exec pod1.1 --', ...flannelette('lab', 'down'))).toMatchObject({
    exitCode: 2,
    stderr: expect.stringContaining('runs in the lab "lab", and cannot remove it'),
  })

  await says('lab exec pod1.1 -- sh -c', 'ping -i 0.1 -w 100 10.244.2.2 >/dev/null 2>&1 &')
  expect(await says('trace -c 1 --nat icmp')).toMatch(/host1.*host2|host2.*host1/s)
  const input = 'tcpdump -c 1 -ni eth0 -w one.pcap udp; tcpdump -nr one.pcap; rm one.pcap; flannelette lab list'
  const shell = await run(command(flannelette('lab', 'shell', 'host1')), { ...USER_LIMIT, input })
  expect(shell).toMatch(/192\.168\.56\.1\d\.8472.*\nlab +up +vxlan +2 of 2/s)

  const [program, ...words] = command(flannelette('lab', 'web'))
  const web = spawn(program!, words, { stdio: ['ignore', 'pipe', 'ignore'] })
  onTestFinished(() => void web.kill('SIGKILL'))
  const url = String(await once(web.stdout, 'data')).trim()
  expect(url).toMatch(/^http:\/\/127\.0\.0\.1:/)
  expect(await (await fetch(`${url}tables?host=host1`)).text()).toContain('10.244.2.0/24')
  web.kill()
  await once(web, 'exit')

  await says('lab fault cut host2')
  expect((await tries('lab ping pod1.1 pod2.1')).stdout).toMatch(/0 of 1 answered.*lost by fault/s)
  const spoof = await tries('lab fault spoof host1')
  expect(`${spoof.exitCode} ${spoof.stderr}`).toMatch(/^0 expect: |^5 .*allows no rule that rewrites packets/)
  await says('lab fault crash host1')
  await says('lab heal')
  await says('lab fault delay 30ms')
  await expect.poll(async () => (await json('lab ping pod1.1 pod2.1')).results[0].averageMs, POLL).toBeGreaterThan(59)

  expect(await json('lab down')).toMatchObject({ daemons: 2, namespaces: 5 })
  expect(await leftovers()).toEqual([])
})

test('root and two users each have a lab of one name, and a lab outlives the other one of its user', async () => {
  const tmp = sharedTmp()
  const ada = labUser({ tmp })
  const grace = labUser({ tmp, uid: NOBODY - 1 })
  downAtEnd('second')
  const ofRoot = await Lab.up({ name: 'second', hosts: 1, pods: 1 })
  expect((await ada.json('lab status --name second')).hosts).toHaveLength(1)
  for (const line of ['down', 'ping all', 'heal']) {
    const refused = { exitCode: 5, stderr: expect.stringContaining('the lab "second" belongs to root') }
    expect(await ada.tries(`lab ${line} --name second`)).toMatchObject(refused)
  }
  const up = 'lab up --hosts 2 --pods 1 --name'
  await Promise.all([ada.says(`${up} second`), ada.says(`${up} lab`), grace.says(`${up} second`)])
  await ada.says('lab down --name second')
  for (const { says } of [ada, grace]) expect(await says('lab ping all')).toContain('2 of 2 pings answered')
  for (const { says } of [ada, grace]) await says('lab down')
  expect([...(await ada.leftovers()), ...(await grace.leftovers())]).toEqual([])
  expect(ofRoot.host('host1').alive).toBe(true)
})

test('a lab whose holder was killed is stale, and is replaced', async () => {
  const { tmp, says, tries, json, leftovers } = labUser()
  await says('lab up --hosts 1 --pods 1')
  const holder = identify(JSON.parse(readFileSync(`${tmp}/flannelette-${NOBODY}/holder.json`, 'utf8')).pid)!
  signal(holder, 'SIGKILL')
  await waitGone([holder], 10_000)
  expect((await json('lab list')).labs).toMatchObject([{ state: 'stale' }])
  expect((await tries('lab exec host1 -- true')).stderr).toContain('the namespaces of the lab "lab" are gone')
  await says('lab up --hosts 1 --pods 1')
  await says('lab down')
  expect(await leftovers()).toEqual([])
})

test('a closed TUN device is named, and host-gw works without it', async () => {
  const { says, tries, leftovers } = labUser({ tunMode: '600' })
  expect(await tries('lab up')).toMatchObject({
    exitCode: 5,
    stderr: expect.stringMatching(/\/dev\/net\/tun has mode 0600\n.* chmod 0666 \/dev\/net\/tun\n$/s),
  })
  expect(await leftovers()).toEqual([])
  await says('lab up --backend host-gw --hosts 2 --pods 1')
  await says('lab ping all')
})

test.each([0, 3])('a limit of %i network namespaces is named', async (limit) => {
  const { command, leftovers } = labUser()
  // The limit is that of a user namespace of this test, as a container would have it.
  const limited = `echo ${limit} >/proc/sys/user/max_net_namespaces && exec unshare --map-user=7 --map-group=7 "$@"`
  const argv = command(['unshare', '--map-root-user', 'sh', '-c', limited, 'sh', ...flannelette('lab', 'up')])
  expect(await attempt(argv, USER_LIMIT)).toMatchObject({
    exitCode: 5,
    stderr: expect.stringMatching(/a limit of namespaces is reached.*user\.max_net_namespaces/),
  })
  expect(await leftovers()).toEqual([])
})

test('a TMPDIR that is too long for sockets is named', async () => {
  const tmp = `${sharedTmp()}/${'x'.repeat(60)}`
  mkdirSync(tmp)
  chmodSync(tmp, 0o1777)
  const { tries, leftovers } = labUser({ tmp })
  expect((await tries('lab up')).stderr).toMatch(/api\.sock is \d+ bytes too long\. Set TMPDIR/)
  expect(await leftovers()).toEqual([])
})

test('the setup of the demo names missing packages, and the command for the administrator', async () => {
  const withoutSbin = ['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs tmpfs /usr/sbin && exec "$@"', 'sh']
  const setup = labUser().command(['bash', `${process.cwd()}/src/build/setup.sh`])
  expect(await attempt([...withoutSbin, ...setup], USER_LIMIT)).toMatchObject({
    exitCode: 1,
    stderr: expect.stringMatching(/ask the administrator: apt-get install .*nftables\n$/),
  })
})
