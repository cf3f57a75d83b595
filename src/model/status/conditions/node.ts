// Conditions of the node as a whole.

import { sh, step, steps } from '../../../base/remedy.ts'
import { pluralize } from '../../../base/text.ts'
import { type BusyPort, busyPortInWords, busyPortRemedy } from '../../../config/tunnel-port.ts'
import { daemonStep } from '../launch.ts'
import { kind } from './kind.ts'

export const NODE_CONDITIONS = {
  'event-loop-late': kind({
    severity: 'not-ready',
    about: 'event-loop',
    isDerived: true,
    failsLiveness: true,
    example: ['event loop', { lagMs: 6000 }],
    message: ({ lagMs }) => `the daemon's main thread stalled for ${lagMs} ms in the last 10 s`,
    remedy: (_data, _subject, launch) =>
      steps(
        step('Check the host for high CPU load and swapping.', sh`vmstat 1 5`),
        daemonStep('If the host is idle, restart the daemon.', 'restart', launch),
      ),
    log: () => ({
      begins: ['event-loop-late', 'the main thread is delayed by seconds'],
      ends: ['event-loop-in-time', 'the main thread is on time again'],
    }),
  }),
  'node-not-running': kind({
    severity: 'not-ready',
    about: 'node',
    example: ['node', { stage: 'starting' }],
    message: ({ stage }) => `the node is ${stage}`,
  }),
  'published-file-wrong': kind<{ readonly fault: string; readonly cause: string | null }>({
    severity: 'not-ready',
    about: 'node',
    foundBy: 'subnet-file',
    example: ['/run/flannel/subnet.env', { fault: 'is missing', cause: null }],
    message: ({ fault }, path) => `${path} ${fault}`,
    remedy: ({ cause }) =>
      cause === null
        ? 'The daemon writes the file again by itself, by default within 5 s (--iptables-resync).'
        : `The daemon restores the file once you have fixed this error: ${cause}.`,
  }),
  'change-failed': kind({
    severity: 'degraded',
    about: 'node',
    example: ['node', { cause: 'UDP port 4789 is in use by another program' }],
    message: ({ cause }) =>
      `a change of the network config or the flags has failed, and the node uses the settings that last worked: ${cause}`,
    remedy: (_data, _subject, launch) =>
      steps(
        launch?.by === 'kubernetes'
          ? 'Fix the cause, and then delete the new flannelette pod of this node, so that the rollout tries again.'
          : daemonStep('Fix the cause, and then restart the daemon.', 'restart', launch),
        step(
          'Or undo the change. If the store is etcd, this command restores the previous network config.',
          sh`flannelette network undo`,
        ),
      ),
  }),
  'tunnel-port-busy': kind<BusyPort>({
    severity: 'notice',
    about: 'node',
    example: [
      '51820',
      {
        port: 51820,
        holder: 'the WireGuard device wg0',
        assignments: ['Backend.Type=wireguard', 'Backend.ListenPort=51822'],
      },
    ],
    message: (busy) => `this node cannot apply the network config: ${busyPortInWords(busy)}`,
    remedy: busyPortRemedy,
  }),
  'workers-restarted': kind({
    severity: 'notice',
    about: 'driver',
    example: ['workers', { times: 3 }],
    message: ({ times }) => `the threads that forward packets died and were restarted ${pluralize(times, 'time')}`,
    remedy: (_data, _subject, launch) => daemonStep("Look for the cause in the daemon's log.", 'log', launch),
  }),
  'feature-unused': kind({
    severity: 'notice',
    about: 'driver',
    example: ['udp-gso', { cause: 'refused by the kernel at run time' }],
    message: ({ cause }, feature) => `${feature} is not used: ${cause}`,
  }),
  'source-ports-missing': kind({
    severity: 'notice',
    about: 'driver',
    example: ['source ports', { count: 4 }],
    message: ({ count }) => `cannot open ${pluralize(count, 'source port')}: flows spread less over the underlay`,
    remedy: () => 'Packets are still forwarded. If the daemon is at its limit of open files, raise that limit.',
  }),
  'source-refused': kind({
    severity: 'notice',
    about: 'source',
    example: ['192.0.2.66', { innerSource: '10.244.9.9', reason: 'unknown-peer' }],
    message: ({ innerSource, reason }, outerSource) =>
      `rejected packets from ${outerSource} with inner source ${innerSource} (${reason})`,
    remedy: () =>
      step('Find out whether the sender is a node with a wrong address, or a stranger.', sh`flannelette doctor`),
  }),
}
