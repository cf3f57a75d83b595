// When a token has ended. test/netns/store/host-logins.slow.test.ts shows that the members refuse it then.
import { expect, onTestFinished, test, vi } from 'vitest'
import type { Register, RootConnection } from '../../../../src/setup/admission/register.ts'
import { hasEnded, seedOf } from '../../../../src/setup/admission/tokens.ts'
import { tokenFields } from '../../../../src/setup/logins/authorities.ts'

const CONNECTION = { secrets: { rootPassword: 'secret' } } as RootConnection
const NOW_MS = Date.UTC(2027, 0)
const TOKEN = { nonce: 'first', lifetimeMs: 0, expiresAtMs: null, invitee: null }
const revoking = (...revoked: string[]) => ({ trust: { revoked } }) as unknown as Register

test.each([
  [NOW_MS + 1000, false],
  [NOW_MS, true],
  [null, false],
])('a token with the expiry %s has ended: %s', (expiresAtMs, expected) => {
  const now = vi.spyOn(Date, 'now').mockReturnValue(NOW_MS)
  onTestFinished(() => now.mockRestore())
  expect(hasEnded(CONNECTION, { ...TOKEN, expiresAtMs }, revoking())).toBe(expected)
})

test('a revocation ends one token, although its record is left', () => {
  const register = revoking(tokenFields(seedOf(CONNECTION, TOKEN), null).serial)
  expect(hasEnded(CONNECTION, TOKEN, register)).toBe(true)
  expect(hasEnded(CONNECTION, { ...TOKEN, nonce: 'second' }, register)).toBe(false)
})

test("the seed of a token needs root's password, which its record lacks", () => {
  expect(seedOf(CONNECTION, TOKEN)).toMatch(/^[\da-f]{32}$/)
  expect(seedOf({ secrets: { ...CONNECTION.secrets, rootPassword: 'other' } }, TOKEN)).not.toBe(
    seedOf(CONNECTION, TOKEN),
  )
})
