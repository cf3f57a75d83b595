// Reports with their longest values on narrow terminals. test/command-line.test.ts checks the help pages, and
// test/long/terminal/ the output of every command in a lab.
import { writeFileSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DROP_REASONS } from '../../../dataplane/drop-reason.ts'
import type { Terminal } from '../../../src/base/terminal.ts'
import { doctorText } from '../../../src/cli/doctor-output.ts'
import { pingMatrix } from '../../../src/cli/lab/output.ts'
import { pingStepText } from '../../../src/cli/ping-node.ts'
import { reportOf } from '../../../src/cli/status/status-report.ts'
import { statusText } from '../../../src/cli/status/status-text.ts'
import { error } from '../../../src/tools/node/finding.ts'
import { runMain } from '../../support/commands/command-line.ts'
import { expectToFit } from '../../support/commands/output-checks.ts'
import { SILENT_PEER, TAKEN_MS, TROUBLED } from '../../support/docs/status-example.ts'
import { temporaryDirectory } from '../../support/host/temporary-directory.ts'

const FAR = { publicIp: '2001:1db8:aaaa:bbbb:cccc:dddd:eeee:ffff', subnet: 'fd00:1000:2440:ffff::/64' }
const SENTENCE = `${FAR.publicIp} does not answer: tcpdump -ni enp129s0f1 -w /tmp/tunnel.pcap udp port 8472 and host ${FAR.publicIp}`
const counters = Object.fromEntries(Object.keys(DROP_REASONS).map((reason) => [`outbound.dropped.${reason}`, 1e12]))
const STATUS = reportOf(
  { isLive: true, status: { ...TROUBLED, counters, peers: [{ ...SILENT_PEER, ...FAR, pathMtu: 1300 }] } },
  ['--state-dir', '/var/lib/flannelette/networks/a-second-network-of-this-host'],
)
const PODS = Array.from({ length: 20 }, (_, index) => `pod${index}.1`)

function outputOf({ columns }: Terminal, ...argv: string[]): Promise<string> {
  vi.stubEnv('COLUMNS', String(columns ?? ''))
  onTestFinished(() => void vi.unstubAllEnvs())
  return runMain(...argv).then(({ out }) => out)
}

const REPORTS: Record<string, (terminal: Terminal) => string | Promise<string>> = {
  status: (terminal) => statusText(STATUS, terminal, TAKEN_MS, false),
  'status -o wide': (terminal) => statusText(STATUS, terminal, TAKEN_MS, true),
  'doctor --peers': (terminal) => {
    const findings = [{ check: 'peers', group: 'peers', docs: 'docs', ...error(SENTENCE, SENTENCE) } as const]
    const peers = [
      { ...FAR, refused: false, direct: false, underlayMs: 1000, vtepMs: 1000, whole: false, fragmented: false },
    ]
    return doctorText({ at: '', findings, peers, peersNotProbed: null, silentHosts: [], strict: false }, terminal, true)
  },
  ping: (terminal) =>
    pingStepText({ name: 'vtep', verdict: 'bad', text: SENTENCE, averageMs: 1, next: SENTENCE }, terminal),
  'lab ping all': (terminal) =>
    pingMatrix(
      PODS.flatMap((from) => PODS.map((to) => ({ from, to, sent: 2, received: 1, averageMs: 100 }))),
      terminal,
    ),
  'config show': (terminal) =>
    outputOf(terminal, 'config', 'show', '--origin', '--subnet-lease-renew-margin=1h', `--public-ipv6=${FAR.publicIp}`),
  'config check': (terminal) => {
    const file = `${temporaryDirectory()}/net-conf.json`
    const config = { Network: '10.0.0.0/8', EnableIPv6: true, IPv6Network: 'fd00::/16', Backend: { Type: 'vxlan' } }
    writeFileSync(file, JSON.stringify(config))
    return outputOf(terminal, 'config', 'check', file)
  },
}

test.each(Object.entries(REPORTS))('%s fits 80 and 120 columns, and no word is broken', async (_, render) => {
  for (const unicode of [true, false]) {
    const unlimited = await render({ colour: false, unicode })
    expect(unlimited).not.toBe('')
    for (const columns of [80, 120]) expectToFit(await render({ colour: false, unicode, columns }), columns, unlimited)
  }
})
