// The form of the token, and where it comes from.
import { writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { parsePrefix } from '../../../../dataplane/index.ts'
import { inOneLine } from '../../../../src/base/errors.ts'
import { maskSecrets } from '../../../../src/base/secrets.ts'
import { formatToken, newPassword, parseToken, readToken } from '../../../../src/setup/logins/token.ts'
import { temporaryDirectory } from '../../../support/host/temporary-directory.ts'

const PARTS = { pin: '12'.repeat(32), seed: 'cd'.repeat(16), secret: 'ab'.repeat(16) }
const TOKEN = formatToken(PARTS)
const INVITED = { ...PARTS, invitee: { name: 'db_1.example', subnet: parsePrefix('10.244.3.0/24')! } }
const INVITATION = formatToken(INVITED)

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

test('an invitation also carries the name and the subnet of its host', () => {
  expect(INVITATION).toMatch(/^FLT2_[0-9a-f_]+$/)
  expect(parseToken(INVITATION)).toEqual(INVITED)
})

test.each([TOKEN, INVITATION])('each wrong or missing character is noticed, and not quoted: %#', (token) => {
  for (let at = 0; at < token.length; at++) {
    for (const put of ['', token[at] === '0' ? '1' : '0']) {
      const message = refusal(() => parseToken(token.slice(0, at) + put + token.slice(at + 1)))
      expect(message).toMatch(/^the token (is incomplete|does not begin)/)
      expect(message).not.toContain('abab')
    }
  }
})

test.each<[string, (token: string) => string]>([
  ['wrapped', (token) => token.replace(/.{60}/g, '$&\r\n  ')],
  ['wrapped inside its first word', (token) => token.replace('LT', 'L\nT')],
  ['quoted in a reply', (token) => `> Here it is:\n> ${token.replace(/.{70}/g, '$&\n> ')}\n> Cheers`],
  ['in quoted-printable', (token) => token.replace(/.{75}/g, '$&=\n')],
  ['between quotation marks', (token) => `“${token}”.`],
  ['as Markdown', (token) => `\`${token.replaceAll('_', '\\_')}\``],
  ['with invisible breaks', (token) => token.replace(/.{20}/g, '$&\u200b\u00ad')],
  ['in the whole command', (token) => `$ sudo flannelette join 192.0.2.10 \\\n  --token '${token}'\n`],
  ['twice', (token) => `${token}\n> ${token}`],
])('a token is found %s', (_, deliver) => {
  for (const token of [TOKEN, INVITATION]) expect(readToken({ token: deliver(token) }, {})).toBe(token)
})

test('flag and file count before the variable, and a file may come from any editor', () => {
  const tokenFile = `${temporaryDirectory()}/token`
  writeFileSync(tokenFile, `\ufeff${TOKEN}\r\n`, 'utf16le')
  expect(readToken({ token: TOKEN }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({ tokenFile }, { FLANNELETTE_TOKEN: 'other' })).toBe(TOKEN)
  expect(readToken({}, { FLANNELETTE_TOKEN: TOKEN })).toBe(TOKEN)
})

test('the path of a token file may contain the start of a token', () => {
  const tokenFile = `${temporaryDirectory()}/FLT1_prod.txt`
  writeFileSync(tokenFile, TOKEN)
  expect(readToken({ tokenFile }, {})).toBe(TOKEN)
})

test.each([
  [{}, /^no token is given\. /],
  [{ token: TOKEN, tokenFile: '/t' }, /are both given/],
  [{ token: `${TOKEN} ${INVITATION}` }, /^several different tokens are given\. /],
  [{ tokenFile: '/dev/null' }, /is empty/],
  [{ tokenFile: '/dev/zero' }, /more than 64 KiB/],
  [{ tokenFile: '/nonexistent' }, /cannot be read: no such file/],
  [{ tokenFile: TOKEN }, /^--token-file is given a token, not a path.* --token /],
])('a wrong source is refused: %#', (flags, message) => {
  expect(refusal(() => readToken(flags, {}))).toMatch(message)
})

test.each([TOKEN, INVITATION])('a token is masked wherever it stands: %#', (token) => {
  expect(maskSecrets(`unknown command '${token}'`)).toBe("unknown command '‹masked›'")
})

test('each new password is another one, of 128 bits', () => {
  expect(newPassword()).toMatch(/^[\da-f]{32}$/)
  expect(newPassword()).not.toBe(newPassword())
})
