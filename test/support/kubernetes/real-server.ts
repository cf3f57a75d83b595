// kube-apiserver on a real etcd, with kubectl and helm; setup.sh installs them. No kubelet and no controller runs.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, writeFileSync } from 'node:fs'
import { expect, vi } from 'vitest'
import { EtcdServer } from '../etcd/etcd-server.ts'
import { until } from '../until.ts'
import { ADMIN_TOKEN, DAEMON_TOKEN } from './api-model.ts'
import { type ApiServer, type ServerFiles, type ServerProcess, serverUnderTest } from './api-server.ts'

export const TOOLS = '/var/cache/flannelette-test/kubernetes/bin'
const RBAC = '/apis/rbac.authorization.k8s.io/v1'
const PATIENT = { timeout: 120_000, interval: 250 }
/** The programs collect garbage a quarter as often as by default. */
const GO_ENVIRONMENT = { ...process.env, GOGC: '400' }

export function realServerUnderTest(): () => ApiServer {
  const whyNot = `kube-apiserver is not in ${TOOLS}; npm run test:part -- k8s installs it where micromamba is`
  return serverUnderTest(realServer, existsSync(`${TOOLS}/kube-apiserver`) ? undefined : whyNot)
}

/** Runs kubectl or helm as an administrator, and returns its output. */
export function runTool(server: ApiServer, program: 'kubectl' | 'helm', words: readonly string[], input = ''): string {
  const env = { ...GO_ENVIRONMENT, HOME: server.files.directory, KUBECONFIG: server.kubeconfig(undefined, ADMIN_TOKEN) }
  return execFileSync(`${TOOLS}/${program}`, words, { encoding: 'utf8', env, input, stdio: 'pipe' })
}

function serverArguments({ directory, port, tls }: ServerFiles, etcdUrl: string): string[] {
  writeFileSync(`${directory}/tokens.csv`, `${ADMIN_TOKEN},admin,admin,system:masters\n${DAEMON_TOKEN},daemon,daemon\n`)
  const flags = {
    'etcd-servers': etcdUrl,
    'bind-address': '127.0.0.1',
    'secure-port': port,
    'advertise-address': '192.0.2.101',
    'tls-cert-file': tls.cert,
    'tls-private-key-file': tls.key,
    'token-auth-file': `${directory}/tokens.csv`,
    'authorization-mode': 'RBAC',
    'service-account-issuer': 'https://test',
    'service-account-key-file': tls.cert,
    'service-account-signing-key-file': tls.key,
    'service-cluster-ip-range': '10.96.0.0/16,fd00:10:96::/112',
    'allow-privileged': true,
    // No controller creates the service account of a namespace.
    'disable-admission-plugins': 'ServiceAccount',
  }
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
}

export function realServer(files: ServerFiles): ServerProcess {
  let etcd: EtcdServer | undefined
  let child: ChildProcess | undefined
  const stop = async () => {
    if (child?.kill('SIGKILL')) await once(child, 'exit')
    child = undefined
  }
  return {
    async start(server) {
      etcd ??= await EtcdServer.start()
      child ??= spawn(`${TOOLS}/kube-apiserver`, serverArguments(files, etcd.url), {
        stdio: 'ignore',
        env: GO_ENVIRONMENT,
      })
      const isReady = async () => (await server.open('GET', '/readyz')).resume().statusCode === 200
      await until(isReady, { what: 'the API server', limitMs: PATIENT.timeout, intervalMs: PATIENT.interval })
    },
    stop,
    async close() {
      await stop()
      await etcd?.stop()
    },
    async setRules(rules, server) {
      const metadata = { name: 'daemon' }
      const roleRef = { apiGroup: 'rbac.authorization.k8s.io', kind: 'ClusterRole', name: 'daemon' }
      await server.call('POST', `${RBAC}/clusterrolebindings`, {
        metadata,
        roleRef,
        subjects: [{ kind: 'User', name: 'daemon' }],
      })
      await server.call('PUT', `${RBAC}/clusterroles/daemon`, {
        metadata,
        rules: rules.map((rule) => ({ apiGroups: [''], ...rule })),
      })
      // The authorizer reads a cache.
      const review = { spec: { namespace: 'default' } }
      const granted = async () => {
        const { status } = await server.call('POST', '/apis/authorization.k8s.io/v1/selfsubjectrulesreviews', review, {
          token: DAEMON_TOKEN,
        })
        return status.resourceRules.filter(({ apiGroups }: { apiGroups: string[] }) => apiGroups.includes(''))
      }
      await vi.waitFor(async () => expect(await granted()).toMatchObject([...rules]), PATIENT)
    },
  }
}
