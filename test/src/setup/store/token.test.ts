// The form of the token, and where it comes from.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { inOneLine } from '../../../../src/base/errors.ts'
import { maskSecrets } from '../../../../src/base/secrets.ts'
import { formatToken, parseToken, readToken } from '../../../../src/setup/store/token.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const PARTS = { pin: '12'.repeat(32), seed: 'cd'.repeat(16), secret: 'ab'.repeat(16) }
const TOKEN = formatToken(PARTS)

function refusal(call: () => unknown): string {
  try {
    return `accepted ${call()}`
  } catch (error) {
    return inOneLine(error)
  }
}

test('a token keeps its form', () => {
  expect(TOKEN).toMatch(new RegExp(`^FLT1_${PARTS.pin}_${PARTS.seed}_${PARTS.secret}_[0-9a-f]{8}$`))
  expect(parseToken(TOKEN)).toEqual(PARTS)
})

test('each wrong or missing character is noticed, and the message does not quote the token', () => {
  for (let at = 0; at < TOKEN.length; at++) {
    for (const put of ['', TOKEN[at] === '0' ? '1' : '0']) {
      const message = refusal(() => parseToken(TOKEN.slice(0, at) + put + TOKEN.slice(at + 1)))
      expect(message).toMatch(/^the token (is incomplete|does not begin)/)
      expect(message).not.toContain('abab')
    }
  }
})

test('flag and file count before the variable, and a file may come from any editor', () => {
  const tokenFile = `${temporaryDirectory()}/token`
  writeFileSync(tokenFile, `\ufeff${TOKEN}\r\n`, 'utf16le')
  expect(readToken({ token: TOKEN }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({ tokenFile }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({}, { FLANNELETTE_TOKEN: TOKEN })).toBe(TOKEN)
})

test.each([
  [{}, /^no token is given; /],
  [{ token: TOKEN, tokenFile: '/t' }, /are both given/],
  [{ tokenFile: '/dev/null' }, /is empty/],
  [{ tokenFile: '/dev/zero' }, /more than 64 KiB/],
  [{ tokenFile: '/nonexistent' }, /cannot be read: ENOENT/],
  [{ tokenFile: TOKEN }, /^--token-file is given a token, not a path; use --token$/],
])('a wrong source is refused: %#', (flags, message) => {
  expect(refusal(() => readToken(flags, {}))).toMatch(message)
})

test('a token is masked wherever it stands', () => {
  expect(maskSecrets(`unknown command '${TOKEN}'`)).toBe("unknown command '‹masked›'")
})
