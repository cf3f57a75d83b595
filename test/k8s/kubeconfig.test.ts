// kubectl runs the suite that the store's connection passes.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach } from 'vitest'
import { kubeconfigCompliance } from '../compliance/kubeconfig.ts'
import { TOOLS } from '../support/kubernetes/real-server.ts'

const KUBECTL = `${TOOLS}/kubectl`

beforeEach((context) =>
  context.skip(!existsSync(KUBECTL), `kubectl is not in ${TOOLS}; npm run test:part -- k8s installs it`),
)

kubeconfigCompliance(async (kubeconfig, server) => {
  const words = ['--kubeconfig', kubeconfig, ...(server ? ['--server', server] : []), 'get', '--raw', '/echo']
  return (await promisify(execFile)(KUBECTL, words, { env: { ...process.env, HOME: dirname(kubeconfig) } })).stdout
})
