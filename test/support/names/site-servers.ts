// The name servers of a site, the ways in which a host may list them, and the questions that tell them apart.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { ip } from '../host/own-namespace.ts'

/** `vpn` is slower than `router`, and no program has the port of `closed`. */
export const SITE_SERVERS = {
  vpn: '192.0.2.241',
  router: '192.0.2.242',
  refusing: '192.0.2.243',
  silent: '192.0.2.244',
  closed: '192.0.2.245',
} as const

export type SiteServer = keyof typeof SITE_SERVERS

/** The response for many.test needs TCP. */
export const QUESTIONS = ['wiki.corp.test', 'split.test', 'many.test', 'printer', 'nas', 'nas.internal', 'unknown.test']
export const SEARCH_LINE = 'search lan.test'
/** Gives a container the host's getent. */
export const WITH_GLIBC = '-v /usr:/usr:ro -v /usr/lib:/lib:ro -v /usr/lib64:/lib64:ro'

export function resolvConfOf(servers: readonly SiteServer[]): string {
  return [SEARCH_LINE, ...servers.map((server) => `nameserver ${SITE_SERVERS[server]}`)].join('\n')
}

/** Returns a script that prints, for each name, what the resolver of glibc finds. `getent` is the command for that program. */
export function askScript(names: readonly string[], getent = 'getent'): string {
  const ask = `echo $name $(${getent} ahostsv4 $name | awk '/STREAM/ { print $1 }' | sort -V)`
  return `(for name in ${names.join(' ')}; do ${ask} & done; wait) | sort`
}

/** The namespace has eth0 in 192.0.2.0/24. The servers end with the test. */
export async function startSiteServers(namespace: string): Promise<void> {
  for (const address of Object.values(SITE_SERVERS))
    ip('-n', namespace, 'address', 'add', `${address}/24`, 'dev', 'eth0')
  const program = [process.execPath, join(import.meta.dirname, 'site-servers.mjs'), JSON.stringify(SITE_SERVERS)]
  const servers = spawn('ip', ['netns', 'exec', namespace, ...program], { stdio: ['ignore', 'pipe', 'inherit'] })
  const ended = once(servers, 'exit')
  onTestFinished(async () => {
    servers.kill()
    await ended
  })
  await once(servers.stdout, 'data')
}
