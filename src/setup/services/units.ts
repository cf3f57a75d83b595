// The units that `init` and `join` write: those of the network's etcd and its keeper, and that of the daemon where no package has brought it.
import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { removeEmptyDirectory } from '../../base/directories.ts'
import { FlanneletteError } from '../../base/errors.ts'
import { readRegularFile, removeOwnFile } from '../../base/own-file.ts'
import { NODE_SERVICE, type Service, STORE_SERVICE } from './service.ts'

export const UNIT_DIRECTORY = '/etc/systemd/system'

const HEADER = '# Written by `flannelette init` or `join`, removed by `leave`. Change it with `systemctl edit`.\n'

const LOG_RATE_LIMIT = ['LogRateLimitIntervalSec=10s', 'LogRateLimitBurst=10']
/** A stored unit may have this limit. It is ours and not a value of the operator, so an upgrade replaces it. */
const FORMER_LOG_RATE_LIMIT = '\nLogRateLimitIntervalSec=5min\nLogRateLimitBurst=100\n'

/** For etcd and its keeper. */
const STORE_PROTECTIONS = [
  // Without memory the kernel ends them after containers, and before the daemon.
  'OOMScoreAdjust=-900',
  'SystemCallFilter=@system-service',
  'SystemCallErrorNumber=EPERM',
  // etcd logs each connection that it rejects, and a member of a lost store makes some twenty a second. The interval is
  // short, because the limit also hides the cause of a crash until the interval ends.
  ...LOG_RATE_LIMIT,
]

/** What the keeper needs to put the gate into its sandbox, and to stop it. systemd adds these lines to the others of their names. */
const GATE_SETTINGS = ['CapabilityBoundingSet=CAP_SYS_CHROOT CAP_SETUID CAP_SETGID CAP_KILL', 'SystemCallFilter=chroot']

export function unitPath(name: string): string {
  return `${UNIT_DIRECTORY}/${name}.service`
}

export function isOwnUnit(text: string): boolean {
  return text.startsWith(HEADER)
}

/** Quotes a word of a command line, systemd.service(5). */
function unitWord(word: string): string {
  const escaped = word.replace(/[%$]/g, '$&$&')
  return /^[\w%$=:,./@+-]+$/.test(escaped) ? escaped : `"${escaped.replace(/["\\]/g, '\\$&')}"`
}

/** @param directory all that etcd writes */
export function storeUnit({ argv, user }: Service, directory: string): string {
  return `${HEADER}[Unit]
Description=etcd of the flannelette network
Wants=network-online.target
After=network-online.target
Before=${NODE_SERVICE}.service
StartLimitIntervalSec=0

[Service]
# With Type=notify a member without a quorum would delay the daemon, which forwards without its store.
Type=exec
User=${user?.name ?? 'root'}
ExecStart=${argv.map(unitWord).join(' ')}
Restart=on-failure
RestartSec=2
# etcd 3.4 may not end after its removal from the store. A kill loses no write that etcd has confirmed.
TimeoutStopSec=15
LimitNOFILE=65536
UMask=0077

CapabilityBoundingSet=
NoNewPrivileges=yes
ProtectSystem=strict
ReadWritePaths=${directory}
ProtectHome=yes
PrivateTmp=yes
PrivateDevices=yes
ProtectControlGroups=yes
# The setting above would make /run writable.
ReadOnlyPaths=/run
RestrictSUIDSGID=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
${STORE_PROTECTIONS.join('\n')}

[Install]
WantedBy=multi-user.target
`
}

/** The keeper is root, because it reads the key of the CA, writes files of etcd's user, and restarts etcd. */
export function keeperUnit({ argv }: Service): string {
  return `${HEADER}[Unit]
Description=Gate and keeper of the etcd of the flannelette network
After=${STORE_SERVICE}.service
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=${argv.map(unitWord).join(' ')}
Restart=on-failure
RestartSec=1
# After a rollback, flannelette does not know the command.
RestartPreventExitStatus=2
UMask=0077

CapabilityBoundingSet=CAP_CHOWN CAP_DAC_OVERRIDE
NoNewPrivileges=yes
ProtectSystem=full
ProtectHome=read-only
ProtectControlGroups=yes
RestrictSUIDSGID=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
${[...STORE_PROTECTIONS, ...GATE_SETTINGS].join('\n')}

[Install]
WantedBy=multi-user.target
`
}

/** This service is root without a sandbox, because it runs ufw or firewall-cmd. */
export function firewallUnit({ argv }: Service): string {
  return `${HEADER}[Unit]
Description=Keeps the rules of flannelette in ufw or firewalld up to date
After=ufw.service firewalld.service
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=${argv.map(unitWord).join(' ')}
Restart=on-failure
RestartSec=5
# A usage error would only repeat.
RestartPreventExitStatus=2

[Install]
WantedBy=multi-user.target
`
}

/** Returns the packaged unit with the paths of this Node and this program. */
export function namesUnit(service: Service, program: string): string {
  return withCommandOf(service, packagedUnit(`${service.name}.service`, program))
}

export function withCommandOf({ argv }: Service, unit: string): string {
  return unit.replace(/^ExecStart=.*$/m, () => `ExecStart=${argv.map(unitWord).join(' ')}`)
}

/** Brings the protections in the unit of etcd or its keeper up to date. A value of the operator stays. */
export function withStoreProtections(unit: string): string {
  const missing = STORE_PROTECTIONS.filter((setting) => !unit.includes(`\n${setting.split('=')[0]}=`))
  return unit
    .replace(FORMER_LOG_RATE_LIMIT, `\n${LOG_RATE_LIMIT.join('\n')}\n`)
    .replace(/^\[Service\]$/m, ['[Service]', ...missing].join('\n'))
}

/** The same for the keeper's unit, which a version without a gate may have written. */
export function withKeeperSettings(unit: string): string {
  const missing = GATE_SETTINGS.filter((setting) => !unit.includes(`\n${setting}\n`))
  return withStoreProtections(unit)
    .replace(/^RestartSec=5$/m, 'RestartSec=1')
    .replace(/\n+(?=\[Install\]$)/m, (gap) => ['', ...missing].join('\n') + gap)
}

/** Returns whether the sandbox of the daemon's unit hides a path. */
export function isHiddenFromUnit(path: string): boolean {
  return /^\/(home|root|run\/user|tmp|var\/tmp)\//.test(path)
}

/** Returns the first of these paths that exists. They are relative to dist/src: in the npm package, and in an unpacked tarball. */
function packagedFile(program: string, ...places: string[]): string {
  const paths = places.map((place) => join(dirname(program), place))
  const found = paths.find((path) => existsSync(path))
  if (found !== undefined) return found
  throw new FlanneletteError('setup-failed', `there is no ${paths[0]}`, { remedy: 'Install the package again.' })
}

/** Removes what the script flannelette-unit keeps in /run for a unit. Returns whether it had the drop-in. */
export function removeSandboxFiles(unitFile: string): boolean {
  const unit = basename(unitFile)
  const dropIns = `/run/systemd/system/${unit}.d`
  const hadDropIn = existsSync(`${dropIns}/00-sandbox.conf`)
  removeOwnFile(`${dropIns}/00-sandbox.conf`)
  removeEmptyDirectory(dropIns)
  return hadDropIn
}

/** The units that order the container engines after the daemon, each after what it starts. They name no path of the program. */
export const ENGINE_ORDER_UNITS = ['flannelette-ready.target', 'flannelette-wait.service'] as const

/** Returns the text of a unit of the package, as `init` and `join` write it. */
export function packagedUnit(name: string, program: string): string {
  return HEADER + readRegularFile(packagedFile(program, `../../docs/deploy/${name}`, `../../../systemd/system/${name}`))
}

/** Returns a packaged unit with the paths of this Node, this program and its script, which systemd's PATH may lack. */
export function nodeUnit(node: string, program: string, service = NODE_SERVICE): string {
  const packaged = packagedUnit(`${service}.service`, program)
  const script = packagedFile(program, '../../docs/deploy/flannelette-unit', '../../../../bin/flannelette-unit')
  const command = `${unitWord(node)} ${unitWord(program)}`
  const unit = packaged
    .replaceAll('/usr/bin/env flannelette run', () => `${command} run`)
    .replaceAll('/usr/bin/env flannelette-unit', () => `/bin/sh ${unitWord(script)}`)
  if (![node, program].some(isHiddenFromUnit)) return unit
  // Without CAP_DAC_READ_SEARCH root cannot enter the home directory of another user.
  return unit
    .replace('ProtectHome=yes', 'ProtectHome=read-only')
    .replace('PrivateTmp=yes', 'PrivateTmp=no')
    .replace('CapabilityBoundingSet=', 'CapabilityBoundingSet=CAP_DAC_READ_SEARCH ')
}
