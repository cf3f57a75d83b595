// A script that was written against the last release. It runs in a lab of any build, and notes what a program could
// rely on, one fact per line: exit codes, JSON fields with their types, routes, and metrics with their labels.
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { attempt } from '../../../src/host/command.ts'
import { Lab } from '../../../src/learn/lab/lab.ts'
import { hostFiles } from '../../../src/learn/lab/lab-state.ts'
import { temporaryDirectory } from '../host/temporary-directory.ts'
import { outputOfBuild, programOf, runBuild } from './releases.ts'

/**
 * Lines with `lab` get the name of the lab; the other lines run on host1. `TMP` is an empty directory.
 * test/compat/running-network.test.ts has the commands that need the store of `init`.
 */
const COMMANDS = `
--version
lab status -o json
lab ping pod1.1 pod2.1 -c 2 -o json
lab ping pod1.1
lab iperf pod1.1 pod2.1 -t 1 -u -b 1M -o json
status -o json
status --wait --for peers=1 --timeout 30s -o name
status --wait --for peers=9 --timeout 1s
status --state-dir TMP
status --no-such-flag
doctor -o json
FLANNELD_IFACE=eth7 FLANNELD_IP_MASQ=true config show -o json
config check STORE/config -o json
config check TMP/none
docker-opts -f SUBNET_FILE -d TMP/docker.env
lab fault duplicate 1 -o json
lab fault cut host2 -o json
lab ping all -o json
lab heal duplicate -o json
lab heal
version -o json
lab list -o json
lab logs host1 -c 1 -o json
status --for healthy --timeout 30s -o json
ping host2 -c 1 -o json
why 10.244.1.2 10.244.2.2 -o json
history -o json
trace --last-drops -o json
explain TMP/none.pcap
FLANNELETTE_IFACE=eth7 config show --json
lab fault mtu 1400 host2 -o json
lab status -o json
lab heal -o json
lab restart host2 -o json
detach TMP/none --subnet-file SUBNET_FILE -o json
podman-network --remove --state-dir TMP -o json
doctor --peers -o json
nodes -o json
remove-node host9 --yes -o json
status -o table
doctor --preflight --host-only -o json
docker-network --remove --state-dir TMP -o json
lab down -o json`

/** Runs while pods send pings. */
const TRACE_COMMAND = 'trace --connections -c 1 --for 60s -o json icmp'

const PROBES = ['/healthz', '/readyz', '/readyz?format=json', '/metrics', '/none']
const ROUTES = [
  '/status',
  '/counters',
  '/health',
  '/none',
  '/trace?steps=0',
  '/engines',
  '/history',
  '/drops',
  '/trace?snap=0',
]

/** Prints status, content type and body of an HTTP request. Arguments: the options of `http.get` as JSON. */
const HTTP_CLIENT = `
require('http').get(JSON.parse(process.argv[1]), (response) => {
  console.log(response.statusCode, response.headers['content-type'])
  response.pipe(process.stdout)
})`

/** Brings up two hosts with one pod each by the commands of a build. The lab ends with the test. */
export async function labOfBuild(root: string, name: string, ...flags: string[]): Promise<void> {
  onTestFinished(async () => void (await Lab.down(name)))
  await outputOfBuild(root, 'lab', 'up', '--name', name, '--hosts', '2', '--pods', '1', ...flags)
}

/** Runs the script on the build in `root`. */
export async function runScript(root: string, lab: string): Promise<string[]> {
  await labOfBuild(root, lab, '--daemon-arg=--healthz-port=8081', '--daemon-arg=--metrics-address=:9401')
  await outputOfBuild(root, 'lab', 'ping', 'all', '--name', lab)
  const socketPath = `${hostFiles(lab, 'host1').stateDirectory}/api.sock`
  const facts: string[] = []
  for (const path of PROBES) {
    facts.push(...(await request(lab, path, { port: 9401, host: '127.0.0.1', path })))
  }
  const headers = { host: 'node1.example.org:8081' }
  facts.push(...(await request(lab, 'by name', { port: 8081, host: '127.0.0.1', path: '/readyz', headers })))
  for (const path of ROUTES) facts.push(...(await request(lab, `socket ${path}`, { socketPath, path })))
  facts.push(...(await whilePinging(lab, request(lab, 'steps', { socketPath, path: '/trace?steps=40' }))))
  facts.push(...(await whilePinging(lab, command(root, lab, TRACE_COMMAND))))
  for (const line of COMMANDS.trim().split('\n')) facts.push(...(await command(root, lab, line)))
  return [...new Set(facts)]
}

/** Sends pings between the pods until `work` is done. */
export async function whilePinging<T>(lab: string, work: Promise<T>): Promise<T> {
  const done = work.then(
    () => true,
    () => true,
  )
  while (!(await Promise.race([done, pause(100, false)]))) await Lab.open(lab).ping('pod1.1', 'pod2.1')
  return work
}

async function command(root: string, lab: string, line: string): Promise<string[]> {
  const { subnetFile, directory } = hostFiles(lab, 'host1')
  const words = line
    .replace('TMP', temporaryDirectory())
    .replace('STORE', `${directory}/../store`)
    .replace('SUBNET_FILE', subnetFile)
    .split(' ')
  const variables = words.filter((word) => /^[A-Z_]+=/.test(word))
  const end = words.includes('--') ? words.indexOf('--') : words.length
  const onHost = ['env', ...variables, process.execPath, programOf(root), ...words.slice(variables.length)]
  const { exitCode, stdout } = await (words[0] === 'lab'
    ? runBuild(root, words.toSpliced(end, 0, '--name', lab))
    : attempt(onHost, { namespace: Lab.open(lab).namespace('host1'), timeoutMs: 120_000 }))
  const values = variables.map((variable) => variable.split('=')[1]!).filter((value) => stdout.includes(value))
  const facts = [`exit code ${exitCode}`, ...values.map((value) => `prints ${value}`), ...jsonFacts(stdout)]
  return facts.map((fact) => `${line}: ${fact}`)
}

async function request(lab: string, label: string, options: object): Promise<string[]> {
  const client = [process.execPath, '-e', HTTP_CLIENT, JSON.stringify(options)]
  const { stdout } = await Lab.open(lab).exec('host1', client, { timeoutMs: 60_000 })
  const [head = '', ...lines] = stdout.trimEnd().split('\n')
  const facts = [
    // The format of binary records belongs to the commands of one version.
    head.replace(/; format=.*/, ''),
    ...lines.filter((line) => /^(# TYPE|flanneld is) /.test(line)),
    ...lines.flatMap(metricLabels),
    ...(label === 'steps' ? [`${lines.length} lines`] : []),
    ...jsonFacts(lines.join('\n')),
  ]
  return facts.map((fact) => `GET ${label}: ${fact}`)
}

function metricLabels(line: string): string[] {
  const [, name, labels = ''] = /^(flannelette_\w+)\{(.*)\}/.exec(line) ?? []
  return [...labels.matchAll(/(\w+)="/g)].map(([, label]) => `${name} has the label ${label}`)
}

/** Returns the facts of a JSON document or of JSON lines; none for other text. */
export function jsonFacts(text: string): string[] {
  for (const documents of [[text], text.trimEnd().split('\n')]) {
    try {
      return documents.flatMap((document) => fieldsOf(JSON.parse(document), ''))
    } catch {
      // The next form is tried.
    }
  }
  return []
}

/** A field that is `null` has no type. The members of a list are told apart by their `kind`, or by their `check`. */
function fieldsOf(value: unknown, path: string): string[] {
  if (value === null) return [path]
  if (typeof value !== 'object') return [path, `${path} is a ${typeof value}`]
  if (Array.isArray(value)) return [path, `${path} is a list`, ...value.flatMap((one) => fieldsOf(one, `${path}[]`))]
  const { kind, check } = value as Record<string, unknown>
  const named = typeof (kind ?? check) === 'string' ? `${path}(${kind ?? check})` : path
  return [path, ...Object.entries(value).flatMap(([name, one]) => fieldsOf(one, `${named}.${name}`))]
}
