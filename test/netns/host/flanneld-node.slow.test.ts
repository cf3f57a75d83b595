// The commands and the page on a node that is laid out as flanneld does it.
import { expect, test } from 'vitest'
import { imitatedNode } from '../../support/flanneld/imitated-node.ts'
import { RunningDaemon } from '../../support/lab/daemon-under-test.ts'

const WHY = 'why 10.244.1.2 10.244.2.2'

test('a healthy node has no finding, and without --flanneld scripts still learn that our daemon is absent', async () => {
  const { node } = await imitatedNode()
  await node.expectHealthy()
  expect((await node.run('nodes --flanneld')).output).toContain('192.0.2.2 10.244.2.0/24 yes')

  for (const [line, exitCode, words] of [
    ['doctor', 1, 'nothing wrong found'],
    ['doctor -o json', 1, '"healthy": false'],
    [WHY, 4, 'Not here'],
    ['ping 192.0.2.2 -c 1', 1, 'answers through the tunnel'],
    ['status', 4, 'This node runs flanneld'],
  ] as const) {
    const result = await node.run(line)
    expect.soft(result, line).toMatchObject({ exitCode, output: expect.stringContaining(words) })
    expect.soft(result.output, line).toContain('--flanneld')
    expect.soft(result.output, line).not.toContain('link delete')
  }
  const remedy = expect.stringContaining('flannelette trace --connections')
  expect(await node.run('trace')).toMatchObject({ exitCode: 4, output: remedy })
  expect((await node.run('doctor --preflight --host-only')).output).toContain('ip link delete flannel.1')
})

test('a blocked port, a lost route and a lost FDB entry are named, also on the page and without the store', async () => {
  const { node, repair } = await imitatedNode()
  const verdictOf = async (line: string): Promise<string> => (await node.run(`${line} --flanneld`)).verdict
  node.shell('iptables -A INPUT -p udp --dport 8472 -j DROP')
  expect(await verdictOf(WHY)).toContain('a firewall rule on this node drops the reply')

  node.shell('iptables -F INPUT; ip route delete 10.244.2.0/24')
  for (const line of [WHY, 'ping 192.0.2.2 -c 1']) {
    expect(await verdictOf(line)).toContain('the route to 10.244.2.0/24 of 192.0.2.2 is missing')
  }

  repair()
  node.shell('bridge fdb delete 02:00:00:00:00:02 dev flannel.1')
  const serve = node.commandLine('doctor', '--flanneld', '--web-listen', ':9402')
  const page = new RunningDaemon(node.host, ['sh', '-c', 'exec "$@" >&2', 'sh', ...serve])
  await expect.poll(() => page.output).toContain('Ctrl-C')
  const [url] = /http:[^\s#]+/.exec(page.output)!
  const get = (path: string): string =>
    node.shell(`${process.execPath} -e 'http.get("${url}${path}", (response) => response.pipe(process.stdout))'`)
  expect(get('network')).toContain('flannel.1')
  expect(get('tables?host=192.0.2.1')).toContain('10.244.2.0/24')
  expect(get('why?from=10.244.1.2&to=10.244.2.2&protocol=icmp&sizeBytes=84')).toContain('of 192.0.2.2 is missing')
  expect(await page.end('SIGINT')).toMatchObject({ exitCode: 0 })

  await node.stop()
  const { output } = await node.run('doctor --flanneld')
  expect(output).toContain('the FDB entry of flannel.1 for 10.244.2.0/24 is missing')
  expect(output).toContain('not checked: whether routes, ARP and FDB agree with the leases')
})
