// The limit of an answer of etcd's API v2. test/long/store/etcd-v2.long.test.ts reads from a real server.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { INPUT_LIMITS } from '../../../../../src/base/input-limits.ts'
import { readV2Keys } from '../../../../../src/daemon/store/etcd/v2-keys.ts'
import { etcdOptionsFor } from '../../../../support/etcd/etcd-harness.ts'

test('an answer past the limit is refused', async () => {
  // On a busy machine an answer of the real size takes longer than a call may.
  const limit = { ...INPUT_LIMITS.etcdV2Response }
  Object.assign(INPUT_LIMITS.etcdV2Response, { most: 1024 })
  onTestFinished(() => void Object.assign(INPUT_LIMITS.etcdV2Response, limit))
  const server = createServer((_, response) => response.end(Buffer.alloc(1025)))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const options = etcdOptionsFor([`http://127.0.0.1:${(server.address() as AddressInfo).port}`], '/net')
  await expect(readV2Keys(options, 'subnets')).rejects.toMatchObject({ code: 'input-too-large' })
})
