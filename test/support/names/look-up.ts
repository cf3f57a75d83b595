// Asks a real name server, from the network namespace of a host.
import { run } from '../../../src/host/command.ts'

/** A script that takes a host's name servers away, which tests cannot reach. */
export const NO_UPSTREAM = 'rm -f /etc/resolv.conf; touch /etc/resolv.conf'

const LOOK_UP = `
const [server, ...names] = process.argv.slice(1)
const resolver = new dns.promises.Resolver({ timeout: 2000, tries: 1 })
resolver.setServers([server])
const ask = (name) => resolver.resolve4(name).then((found) => found.sort().join(' '), ({ code }) => code)
Promise.all(names.map(ask)).then((results) => console.log(JSON.stringify(results)))`

/** Resolves with the sorted addresses of each name that has some. */
export async function lookUp(
  namespace: string,
  server: string,
  names: readonly string[],
): Promise<Record<string, string>> {
  const argv = [process.execPath, '--input-type=commonjs', '--eval', LOOK_UP, server, ...names]
  const results: string[] = JSON.parse(await run(argv, { namespace }))
  return Object.fromEntries(
    names.map((name, index) => [name, results[index]!]).filter(([, result]) => /^\d/.test(result!)),
  )
}
