// Which versions and package revisions of etcd enforce the rights of their users.
import { expect, test } from 'vitest'
import type { MemberHealth } from '../../../../src/model/status/store-health.ts'
import { limitationOf } from '../../../../src/setup/members/problems.ts'

const own = (version: string): MemberHealth => ({ address: '192.0.2.1', isThisHost: true, state: 'healthy', version })

test.each([
  ['3.4.23', '3.4.23-4+b4'],
  ['3.4.41', null],
  ['3.5.16', '3.5.16-4'],
  ['3.5.16', '3.5.16-10+b11'],
  ['3.5.27', null],
  ['3.6.8', null],
])('etcd %s of the package %s lacks the fix', (version, packageVersion) => {
  expect(limitationOf([own(version)], packageVersion)).toContain(`etcd ${version} has a bug that lets any node`)
})

test.each([
  ['3.4.42', null],
  ['3.5.16', '3.5.16-11'],
  ['3.5.16', '3.5.16-11~bpo13+1'],
  ['3.5.28', null],
  ['3.6.14', null],
  ['3.7.0', null],
])('etcd %s of the package %s has the fix', (version, packageVersion) => {
  expect(limitationOf([own(version)], packageVersion)).toBeNull()
})

test('the package of this host says nothing about another member', () => {
  const members = [own('3.5.16'), { ...own('3.5.16'), address: '192.0.2.2', isThisHost: false }]
  expect(limitationOf(members, '3.5.16-11')).toMatch(
    /^unless it is Debian's 3.5.16-11 or later, the etcd of 192.0.2.2 /,
  )
})
