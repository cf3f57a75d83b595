// Compares the network flannelette of Docker or Podman with what this node has set up.
import { containsPrefix, parseIpPrefix } from '../../../../dataplane/index.ts'
import { sanitize } from '../../../base/text.ts'
import { ENGINE_NETWORK } from '../../../host/container-engine.ts'
import { error, type Finding, ok, warning } from '../../node/finding.ts'
import type { Facts } from '../facts.ts'

export function engineNetwork({ engine: found, view }: Pick<Facts, 'engine' | 'view'>): Finding[] {
  const lease = view.status?.lease
  if (!found || !lease) return []
  const { engine, network, isRecorded } = found
  const subject = `the ${engine.name} network ${ENGINE_NETWORK}`
  const setUp = `flannelette ${engine.program}-network`
  if (network === null) {
    return isRecorded
      ? [warning(`${subject} is missing, as after a prune, so no container can join it`, `run: ${setUp}`)]
      : []
  }
  const own = [lease.subnet, lease.ipv6Subnet ?? ''].flatMap((subnet) => parseIpPrefix(subnet) ?? [])
  const isOutside = (text: string): boolean => {
    const subnet = parseIpPrefix(text)
    return subnet !== null && !own.some((prefix) => containsPrefix(prefix, subnet))
  }
  const removal = network.hasOwnLabel ? '' : `${engine.program} network rm ${ENGINE_NETWORK} && `
  const remedy = `remove its containers, as with Compose's down, and create them again after this command: ${removal}${setUp}`
  const maker = network.hasOwnLabel ? subject : `${subject} was not created by ${setUp}; it`
  if (network.subnets.length > 0 && network.subnets.every(isOutside)) {
    const subnets = sanitize(network.subnets.join(', '))
    return [
      error(
        `${maker} has ${subnets}, which is not in this node's subnet, so other hosts cannot reach its containers`,
        remedy,
      ),
    ]
  }
  if (isRecorded && !network.hasOwnLabel)
    return [warning(`${maker} will not follow this node's subnet and MTU`, remedy)]
  return [ok(`${subject} has addresses of this node's subnet`)]
}
