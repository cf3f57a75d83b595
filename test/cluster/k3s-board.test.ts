// "Change only the board" of docs/k3s.md and its undo as printed, with the package under systemd, beside the real flanneld.
import { expect, test } from 'vitest'
import { isInstalled } from '../../src/host/command.ts'
import { POD_NETWORK } from '../support/cluster/addresses.ts'
import { clusterUnderTest } from '../support/cluster/cluster-under-test.ts'
import { BOARD_ROOT, bootBoard, HAS_VXLAN, rebootBoard } from '../support/cluster/k3s-board.ts'
import { BOARD, K3S_POD_NETWORK, K3sImitation, SERVER } from '../support/cluster/k3s-imitation.ts'
import { expectAllPaths } from '../support/cluster/paths.ts'
import { until } from '../support/cluster/until.ts'
import { TaskPage } from '../support/docs/task-page.ts'
import { packageObstacle } from '../support/package/release.ts'

const page = new TaskPage('docs/k3s.md')
const cluster = clusterUnderTest({ podNetwork: { ...POD_NETWORK, ipv4: K3S_POD_NETWORK } })

test("every path works after the steps and after a reboot, and the undo gives the board to k3s's flannel", async (context) => {
  const obstacle = isInstalled('flanneld') ? packageObstacle(BOARD_ROOT) : 'there is no flanneld in PATH'
  if (obstacle !== null) context.skip(obstacle)
  const k3s = await K3sImitation.on(cluster())
  await k3s.restart(SERVER)
  await k3s.restartContainerd(BOARD, true)
  const board = await bootBoard(cluster())
  const device = () => board.run('ip -details link show flannel.1')
  const expectServedByFlannelette = async () => {
    await until("the wait of k3s's flannel", () => board.run('pgrep --parent "$(pgrep --exact flanneld)"'))
    await expectAllPaths(cluster(), 'on')
    expect(await device()).toContain('tun type tun')
    await board.run('flannelette doctor')
  }

  for (const number of [1, 2]) await board.run(page.commands('Change only the board', number))
  await board.run('echo NODE_NAME=other >>/etc/default/flannelette')
  const misnamed = await board.attempt(page.commands('Change only the board', 3))
  expect(misnamed.exitCode).not.toBe(0)
  expect(misnamed.stdout).toMatch(/the Node other does not exist.*NODE_NAME/s)
  await board.run('sed -i /^NODE_NAME=/d /etc/default/flannelette; systemctl stop flannelette')
  await board.run(page.commands('Change only the board', 3))
  await expectServedByFlannelette()

  await rebootBoard(cluster(), board)
  await expectServedByFlannelette()

  await board.run(page.commands('Undo the change of the board', 1))
  expect(await board.run("find /etc /usr /var/lib -path '*flannelette*' ! -type d")).toBe('')
  expect(await board.run('ip link; iptables-save')).not.toMatch(/flannel/i)
  expect(await cluster().read(`/api/v1/nodes/${BOARD}`)).not.toContain('NetworkUnavailable')

  await board.run(`touch ${HAS_VXLAN}\n${page.commands('Undo the change of the board', 2)}`)
  await expectAllPaths(cluster(), 'on')
  expect(await device()).toContain('vxlan id 1')
})
