// `flannelette podman-network`: sets up or removes the Podman network whose containers are in the pod network.
import { resolve } from 'node:path'
import { parseIpPrefix } from '../../../dataplane/index.ts'
import { shellCommand } from '../../base/shell-command.ts'
import { PODMAN_NETWORK, removePodmanNetwork, setUpPodmanNetwork } from '../../cni/containers/podman-network.ts'
import { DEFAULT_STATE_DIRECTORY, DEFAULT_SUBNET_FILE } from '../../config/flag-table.ts'
import { podAddress } from '../../config/subnet-addresses.ts'
import { nodeFile } from '../option-values.ts'
import { CliCommand } from '../usage/command.ts'
import { type OutputForm, resultText, type Writers } from '../usage/result.ts'
import { requireRootFor } from './require-root.ts'

interface Flags {
  readonly output: OutputForm
  readonly remove?: true
}

export function podmanNetworkCommand({ out, err }: Writers): CliCommand {
  const report = (changes: readonly string[]) => err(`${changes.join('\n') || 'nothing had to change'}\n`)
  return new CliCommand('podman-network')
    .description('set up a Podman network whose containers are in the pod network')
    .option('--remove', 'remove the network, its rules and its unit')
    .option('--subnet-file <path>', "this node's subnet.env", DEFAULT_SUBNET_FILE)
    .option('--state-dir <path>', 'state directory of the node', DEFAULT_STATE_DIRECTORY)
    .outputForms()
    .example('flannelette podman-network', `then start containers with podman run --network ${PODMAN_NETWORK}`)
    .example('flannelette podman-network --remove', 'remove it after its last container')
    .note(
      "The network has the upper half of the node's subnet and the MTU of the pods. " +
        'Pods of other nodes see the addresses of its containers. The command can be repeated.',
    )
    .exitCodes({
      failed: 'the node has no subnet, podman or nft is missing or fails, or containers still use the network',
      notPermitted: 'not permitted',
    })
    .action(async ({ output, remove }: Flags, command: CliCommand) => {
      requireRootFor(command)
      const subnetFile = resolve(nodeFile(command, 'subnetFile', (host) => host.subnetFile))
      const stateDirectory = resolve(nodeFile(command, 'stateDir', (host) => host.stateDirectory))
      if (remove) {
        const changes = await removePodmanNetwork(stateDirectory)
        report(changes)
        return out(resultText(output, { network: PODMAN_NETWORK, changes }))
      }
      const { share, changes, isPersistent } = await setUpPodmanNetwork({ subnetFile, stateDirectory })
      report(changes)
      if (!isPersistent) err('flannelette.service does not run the daemon, so repeat this command after each boot\n')
      const { subnets, mtuBytes } = share
      const first = subnets.map((subnet) => podAddress(parseIpPrefix(subnet)!, 1)).join(' and ')
      const run = shellCommand('podman', 'run', '--network', PODMAN_NETWORK)
      const text = `${run} gives containers addresses from ${first} on\n`
      out(resultText(output, { network: PODMAN_NETWORK, subnets, mtuBytes, changes }, text))
    })
}
