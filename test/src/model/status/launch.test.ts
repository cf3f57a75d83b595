// The commands that restart a daemon and show its log follow from how it was started.
import { expect, test } from 'vitest'
import { commandsOf, LAB_HOST_VARIABLE, launchOf, type ProcessFacts } from '../../../../src/model/status/launch.ts'

const IN_SERVICE = { pid: 7, env: {}, cgroups: '0::/system.slice/flanneld.service\n', hasJournal: false, logFile: null }
const BY_HAND = 'repeat the command that started it (flannelette run)'
const SERVICE = ['systemctl restart flanneld', 'journalctl -u flanneld -e'] as const

test.each<[string, Partial<ProcessFacts>, string, string]>([
  ['a service under another name', { hasJournal: true }, ...SERVICE],
  ['the main process of a service', { env: { SYSTEMD_EXEC_PID: '7' } }, ...SERVICE],
  ['a shell inside a service', { env: { SYSTEMD_EXEC_PID: '6' } }, BY_HAND, 'read its standard error'],
  ['a start with a log file', { logFile: '/var/log/my node' }, BY_HAND, "tail '/var/log/my node'"],
  [
    'a pod',
    { env: { KUBERNETES_SERVICE_HOST: '10.96.0.1', POD_NAMESPACE: 'a', POD_NAME: 'b' } },
    'kubectl -n a delete pod b',
    'kubectl -n a logs b',
  ],
  [
    'a host of a lab',
    { env: { [LAB_HOST_VARIABLE]: 'demo/host3' }, hasJournal: true },
    'flannelette lab heal host3 --name demo',
    'flannelette lab logs host3 --name demo',
  ],
])('the remedies fit %s', (_, facts, restart, log) => {
  expect(commandsOf(launchOf({ ...IN_SERVICE, ...facts }))).toMatchObject({ restart, log })
})
