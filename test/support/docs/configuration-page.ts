// Generates docs/configuration.md: prose from here, every flag from the definitions of the command line.
import type { Command, Option } from 'commander'
import { EXIT } from '../../../src/base/errors.ts'
import { defaultOf } from '../../../src/cli/usage/page.ts'
import { FLAGS } from '../../../src/config/flag-table.ts'
import { program } from '../../../src/main.ts'

const cell = (text: string): string => text.replaceAll('|', '\\|')

function flagRow(option: Option): string {
  const choices = option.argChoices === undefined ? '' : ` (${option.argChoices.map((one) => `\`${one}\``).join(', ')})`
  return `| \`${cell(option.flags)}\` | ${defaultOf(option).replace(/.+/, '`$&`')} | ${cell(option.description)}${choices} |`
}

const isRunFlag = ({ long }: Option): boolean => FLAGS.some(({ name }) => long === `--${name}`)

/** Flags without those of `run`, for a command that accepts all flags of `run`; these have a separate table. */
function ownFlags({ options }: Command): readonly Option[] {
  const takesAll = options.filter(isRunFlag).length === FLAGS.length
  return takesAll ? options.filter((option) => !isRunFlag(option)) : options
}

/** The flags of `run`, and which of them are flannel's. */
function runFlags(run: Command): string[] {
  const rows = FLAGS.map(({ name, from }) => {
    const option = run.options.find(({ long }) => long === `--${name}`)!
    return `${flagRow(option)} ${from === 'flannel' ? "flannel's" : ''} |`
  })
  return ['| flag | default | meaning | |', '|---|---|---|---|', ...rows, '']
}

const RUN = `Flags have flannel's notations: \`-iface=eth1\`, \`--iface eth1\`, \`--ip-masq\`, \`--ip-masq=false\`, \`-v=4\`. A flag that is not given is
read from the environment variable \`FLANNELETTE_NAME\`, flannel's flags also from \`FLANNELD_NAME\` (\`FLANNELD_ETCD_ENDPOINTS\` for
\`--etcd-endpoints\`). If both are set, \`FLANNELETTE_NAME\` is used, and a line in the log says so. The spelling of version 0.1.0, \`FLANNELLETTE_NAME\`, is still read.
An empty variable counts as not set. A variable of
a repeatable flag holds one value. A wrong value ends the start with exit code 2, on the command line and in the environment.
\`flannelette config show --origin\` prints the value and the origin of every flag.

[Interface and address of a node](underlay.md) explains how \`--iface\` and related flags select the underlay. The log shows the choice and the interfaces that were not usable.

If the address of the chosen interface changes, the daemon applies the same rule again after the new state is stable for five seconds. The node keeps its
subnet and device, and peers learn the new address from its lease. If the interface lost the address of \`--public-ip\`, nothing is changed, and the
node is \`degraded\`.
`

/** A section for a command and one for each of its subcommands. */
function flagTables(command: Command, prefix: string): string[] {
  const name = `${prefix} ${command.name()}`
  const words = command.registeredArguments.map((argument) =>
    argument.required ? `<${argument.name()}>` : `[${argument.name()}]`,
  )
  const heading = [`### \`${[name, ...words].join(' ')}\``, '', `${command.description()}.`, '']
  const rows = ownFlags(command).map(flagRow)
  const table = rows.length === 0 ? [] : ['| flag | default | meaning |', '|---|---|---|', ...rows, '']
  return [...heading, ...table, ...command.commands.flatMap((one) => flagTables(one, name))]
}

const EXIT_TEXTS: Record<keyof typeof EXIT, string> = {
  ok: 'success; for `run`: stopped by a signal',
  failed: 'negative result, or the start failed; for `run` also: another host took the lease',
  usage: 'wrong usage or configuration',
  timeout: 'time limit reached without a result',
  unreachable: 'no daemon answers',
  notPermitted: 'not permitted; the message names the capability',
  interrupted: 'Ctrl-C, or the reader of the output closed it',
}

const BEFORE = `# Configuration

This page lists the keys of the network config, the files, the exit codes, and the flags of every command.

## Network config

One JSON object per cluster. flannel's rules apply: keys are matched without regard to case, unknown keys are ignored, host bits of a CIDR are cleared. In etcd it
is the key \`PREFIX/config\` (\`--etcd-prefix\`), with \`--store file:DIR\` the file \`DIR/config\`. The daemon reads it once, at the start, and waits
for it if it is missing. \`flannelette config check FILE\` reports all mistakes with their positions, and prints the resulting settings.
With \`--host\` it also checks the config against the interfaces and routes of this host.

| key | default | meaning |
|---|---|---|
| \`Network\` | required unless \`EnableIPv4\` is false | the pod network, an IPv4 CIDR of unicast addresses. It must not cover the underlay or a \`--public-ip\`, and no other program may have a route for exactly this network |
| \`SubnetLen\` | 24, or prefix + 2 for networks smaller than /22 | prefix length of each node's subnet, at most 30 |
| \`SubnetMin\`, \`SubnetMax\` | second and last subnet of \`Network\` | first and last subnet that may be assigned |
| \`EnableIPv4\` | true | false, together with \`EnableIPv6\`: pods and hosts have IPv6 only |
| \`EnableIPv6\` | false | pods also have IPv6 addresses; \`udp\` does not carry IPv6 between nodes. With \`vxlan\` the hosts have a second tunnel between their IPv6 addresses, with the device \`flannel-v6.VNI\` |
| \`IPv6Network\` | required with \`EnableIPv6\` | the pod network of IPv6, a CIDR of unicast addresses |
| \`IPv6SubnetLen\` | 64, or prefix + 2 for networks smaller than /62 | prefix length of each node's IPv6 subnet, at most 126 |
| \`IPv6SubnetMin\`, \`IPv6SubnetMax\` | second and last subnet of \`IPv6Network\` | first and last IPv6 subnet that may be assigned |
| \`EnableNFTables\` | false | firewall rules in nftables instead of iptables ([differences](decisions/0017-firewall-rules-and-blackhole-route.md)) |
| \`Backend.Type\` | required in \`Backend\`; without \`Backend\` it is \`udp\`, as in flannel | \`vxlan\`, \`host-gw\` (no keys), \`udp\` (only the key \`Port\`), \`alloc\` (no keys) or \`extension\`. See [backends](backends.md) |
| \`Backend.VNI\` | 1 | 1 to 16777215; also the number in the device's name, in hex after an \`x\` if the name would be too long |
| \`Backend.Port\` | 8472; \`udp\`: 8285 | UDP port, equal on all nodes |
| \`Backend.MTU\` | the interface's | MTU of the **underlay**, at least 626, with IPv6 1350 (1330 with \`IPv6OverIPv4\`). The overlay gets 50 bytes less, over IPv6 70. The daemon follows changes of the interface's MTU, but not if this key is set |
| \`Backend.IPv6OverIPv4\` | false | a key that flannel does not have. With \`EnableIPv6\` there is no second tunnel: the VXLAN tunnels between IPv4 addresses also carry pods' IPv6, with the same device, MAC and port. The overlay needs an MTU of 1280, and all nodes must run flannelette ([reason](decisions/0010-ipv6-over-ipv4.md)) |
| \`Backend.PreStartupCommand\`, \`PostStartupCommand\`, \`SubnetAddCommand\`, \`SubnetRemoveCommand\` | none | \`extension\` only: [when each one runs](backends.md#extension) |
| \`Backend.Shell\` | false | \`extension\` only, a key that flannel does not have: \`/bin/sh -c\` runs the commands |
| \`Backend.GBP\` | false | marks of packets (group-based policy) cross the tunnel. Equal on all nodes, which need \`--dataplane kernel\` or \`auto\`; the userspace dataplane refuses to start with it |
| \`Backend.Learning\` | false | the kernel dataplane's device learns MACs. It has no use, because leases hold all MACs, and no effect on the userspace dataplane |
| \`Backend.DirectRouting\` | false | routes instead of the tunnel to peers that are on-link ([details](decisions/0028-routes-to-peers.md)) |

\`\`\`json
{ "Network": "10.244.0.0/16", "Backend": { "Type": "vxlan", "VNI": 1, "Port": 8472 } }
\`\`\`

IPv4 and IPv6, then IPv6 only:

\`\`\`json
{
  "Network": "10.244.0.0/16",
  "EnableIPv6": true, "IPv6Network": "fd00:10:244::/48",
  "Backend": { "Type": "vxlan" }
}
\`\`\`

\`\`\`json
{
  "EnableIPv4": false,
  "EnableIPv6": true, "IPv6Network": "fd00:10:244::/48",
  "Backend": { "Type": "vxlan" }
}
\`\`\`

The hosts need IPv6 addresses that reach each other; link-local ones are not enough. Both families must be on one interface. The IPv6 device needs an
MTU of 1280, so the interface needs 1350. \`FLANNEL_MTU\` is the MTU of the IPv4 device if there is one
([reason](decisions/0026-ipv6-tunnels.md)).

To enable or disable IPv6, restart each node. The nodes keep their IPv4 subnets. The CNI plugin must enable IPv6 forwarding on the host
(\`net.ipv6.conf.all.forwarding\`), as with flannel. If router advertisements give the host its address or default route, first set
\`net.ipv6.conf.INTERFACE.accept_ra=2\`: otherwise the kernel ignores them once it forwards.

## Files

| file | contents |
|---|---|
| \`/run/flannel/subnet.env\` (\`--subnet-file\`) | \`FLANNEL_NETWORK\`, \`FLANNEL_SUBNET\`, \`FLANNEL_MTU\`, \`FLANNEL_IPMASQ\`, with IPv6 also \`FLANNEL_IPV6_NETWORK\` and \`FLANNEL_IPV6_SUBNET\`: for CNI plugins and container engines. Written when the node forwards, and again when the MTU changes. A file with another subnet is removed first |
| \`/var/lib/flannelette/\` (\`--state-dir\`) | MAC of the VTEP, own lease, leases of peers, peers that commands of \`extension\` have added; \`status.json\`, rewritten when it changes; \`api.sock\`, the [local socket](operations.md#local-socket) |
| \`PREFIX/config\`, \`PREFIX/subnets/KEY\` in etcd | network config and leases, byte for byte as flannel writes them. A lease key has an etcd lease of 24 h; a key without one is a reservation, which never expires |
| \`DIR/config\`, \`DIR/subnets/KEY\` (\`--store file:DIR\`) | network config and leases. The first line of a lease file is flannel's lease value, the second holds expiry and revision |

Several daemons on one host, each with a separate network, need separate values of \`--subnet-file\`, \`--state-dir\`, VNI and address range, and separate
values of \`Port\` unless all use \`--dataplane kernel\`: see [backends](backends.md#several-networks-on-one-host). Commands without \`--state-dir\`
use the daemon of the default directory, or the only daemon that runs.

## Conventions

- \`-o text|json|yaml\` selects the form of a result; \`--json\` is \`-o json\`. Each document is an object with \`version\`. Results go to standard
  output, everything else to standard error. \`run\` has no result: \`--log-format\` sets the form of its log.
  \`lab exec\` and \`lab shell\` pass on the output of another program.
- \`-n\` is a dry run and \`-c\` is a count. Only \`docker-opts\` differs, because it has the flags of flannel's script.
- A duration is \`5\`, \`5s\`, \`2m\` or \`1m30s\`. A plain number is seconds, unless the help names another unit.
- Text fits the width of the terminal, or \`COLUMNS\`. A narrow table leaves out minor columns, which \`-o json\` and \`status -o wide\` have.
  A pipe or a file gets every column and whole lines.
- \`NO_COLOR\` and \`TERM=dumb\` turn colour off, \`FORCE_COLOR\` turns it on in a pipe. Output is ASCII unless the locale is UTF-8.
- \`flannelette completion --help\` shows how to enable completion. \`flannelette man-pages DIR\` writes the man pages.

## Exit codes

| code | meaning |
|---|---|
`

/** The whole page. */
export function configurationPage(): string {
  const codes = Object.entries(EXIT).map(([name, code]) => `| ${code} | ${EXIT_TEXTS[name as keyof typeof EXIT]} |`)
  const { listedCommands } = program({ out: () => {}, err: () => {} }, () => {})
  const flags = listedCommands.flatMap((command) => {
    const tables = flagTables(command, 'flannelette')
    return command.name() === 'run' ? [...tables, RUN, ...runFlags(command)] : tables
  })
  return `${BEFORE}${codes.join('\n')}\n\n## Commands\n\n${flags.join('\n').trimEnd()}\n`
}
