// The effect of the admission policy of docs/deploy on a real API server.
import { expect } from 'vitest'
import { ADMIN_TOKEN } from './api-model.ts'
import type { ApiServer } from './api-server.ts'
import { nodeObject, prefixed } from './objects.ts'
import { podToken } from './pod-runner.ts'

/** The server takes a moment to enforce a new role or policy. */
const POLL = { timeout: 60_000, interval: 250 }

/** Expects that the service account `flannel` of this namespace is limited to the Node of its pod. */
export async function expectBoundToOwnNode(server: ApiServer, namespace: string): Promise<void> {
  await server.create(nodeObject('own', []), nodeObject('other', []))
  const patch = async (node: string, token: string): Promise<string> => {
    const body = { metadata: { annotations: prefixed({ 'public-ip': '192.0.2.7' }) } }
    const { kind, code, message } = await server.call('PATCH', `nodes/${node}/status`, body, { token })
    return kind === 'Node' ? 'patched' : `${code}: ${message}`
  }
  const ofPod = await podToken(server, namespace, 'flannel', 'own')
  await expect.poll(() => patch('other', ofPod), POLL).toMatch(/^403: .*may change only its own Node/)
  expect(await patch('own', ofPod)).toBe('patched')

  // A node has two pods during a takeover.
  const ofNextPod = await podToken(server, namespace, 'flannel', 'own')
  expect(await patch('own', ofNextPod)).toBe('patched')
  expect(await patch('other', ofNextPod)).toMatch(/^403/)

  // A daemon outside a pod, and the administrator who uninstalls.
  const { status } = await server.call('POST', `namespaces/${namespace}/serviceaccounts/flannel/token`, { spec: {} })
  expect(await patch('other', status.token)).toBe('patched')
  expect(await patch('other', ADMIN_TOKEN)).toBe('patched')
}
