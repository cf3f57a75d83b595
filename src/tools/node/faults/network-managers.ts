// How the operator tells each network manager to leave the devices of pods alone.
import { type Command, type Remedy, sh, step, steps } from '../../../base/remedy.ts'
import { linkOperand } from '../../../base/shell-command.ts'
import { namedFew } from '../../../base/text.ts'
import { globalAddresses } from '../../../host/links.ts'
import type { PartlyReadHost } from '../../../host/snapshot.ts'

/** Most devices that a finding names; a host has a veth for each pod. */
export const MAX_NAMED_DEVICES = 4
const MANUAL_STEPS =
  'Add only the other devices to unmanaged-devices in NetworkManager.conf. Then reboot at a time when the pods may stop.'

/** The list replaces ConnMan's default, which is its second half. At its start, ConnMan sets all other devices down. */
const CONNMAN_LIST = 'veth,cni,flannel,podman,docker,br-,vmnet,vboxnet,virbr,ifb,ve-,vb-'
export const IGNORE_VETHS = steps(
  'Configure the network manager to ignore veth*, and restart it.',
  `For ConnMan, set NetworkInterfaceBlacklist=${CONNMAN_LIST} in /etc/connman/main.conf.`,
  'For dhcpcd, put "denyinterfaces veth*" at the top of /etc/dhcpcd.conf.',
  step('Then check the node again, because ConnMan leaves the veths down.', sh`flannelette doctor`),
)

/**
 * When NetworkManager releases a device that it owns, it removes the addresses and sets the device down. On a host without
 * udev it owns each veth that had a carrier before it joined its bridge.
 */
export function networkManagerRemedy(
  host: Pick<PartlyReadHost, 'links' | 'unread'>,
  patterns: readonly string[],
  owned: readonly string[],
): Remedy {
  if (owned.length > 0 && host.unread.links) {
    return `NetworkManager would set ${namedFew(owned, MAX_NAMED_DEVICES)} down if it stopped managing them. ${MANUAL_STEPS}`
  }
  const ownedLinks = host.links.filter(({ ifname }) => owned.includes(ifname))
  const addressed = ownedLinks.filter((link) => globalAddresses(link).length > 0)
  if (addressed.length > 0) {
    const names = addressed.map(({ ifname }) => ifname)
    return `NetworkManager would remove the addresses of ${namedFew(names, MAX_NAMED_DEVICES)} if it stopped managing them. ${MANUAL_STEPS}`
  }
  const devices = patterns.map((pattern) => `interface-name:${pattern}`).join()
  // `+=` keeps the devices that other files of NetworkManager list.
  const lines = printLines('[keyfile]', `unmanaged-devices+=${devices}`)
  // The reload returns after NetworkManager has released the devices. In one line, the pods are cut off only for a moment.
  const released = ownedLinks.filter(({ flags }) => flags.includes('UP'))
  const reload = released.reduce(
    (before, { ifname }) => sh`${before}; ip link set ${linkOperand(ifname)} up`,
    sh`systemctl reload NetworkManager`,
  )
  return steps(
    step('Tell NetworkManager to ignore the devices.', sh`${lines} >/etc/NetworkManager/conf.d/zz-flannelette.conf`),
    step(
      released.length === 0
        ? 'Reload NetworkManager.'
        : 'Reload NetworkManager, and bring up the devices that it takes down.',
      reload,
    ),
  )
}

export function networkdRemedy(patterns: readonly string[]): Remedy {
  const lines = printLines('[Match]', `Name=${patterns.join(' ')}`, '[Link]', 'Unmanaged=yes')
  return steps(
    step('Tell systemd-networkd to ignore the devices.', sh`${lines} >/etc/systemd/network/00-flannelette.network`),
    step('Restart systemd-networkd.', sh`systemctl restart systemd-networkd`),
  )
}

function printLines(...lines: readonly string[]): Command {
  return sh`printf ${'%s\\n'} ${lines}`
}
