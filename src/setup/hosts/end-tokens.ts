// `flannelette token --replace` and `--disable`: end the tokens that admit any host. Hosts that have joined keep their logins.

import { revokeEverywhere } from '../admission/enforcement.ts'
import {
  type Register,
  type RootConnection,
  readRegister,
  withRegister,
  withRootConnection,
} from '../admission/register.ts'
import { endToken } from '../admission/tokens.ts'
import type { Report } from '../changes/report.ts'
import { amendTrust } from '../logins/trust.ts'

export function endJoinTokens(directory: string, report: Report): Promise<void> {
  return withRootConnection(directory, (connection) =>
    revokeEverywhere(connection, report, () => withRegister(connection, (register) => endAll(connection, register))),
  )
}

async function endAll(connection: RootConnection, { tokens }: Register): Promise<void> {
  for (const token of tokens.filter(({ invitee }) => invitee === null)) await endToken(connection, token)
}

interface DisableRequest {
  readonly directory: string
  readonly agrees: (question: string) => Promise<boolean>
  readonly report: Report
}

export type DisableResult = 'disabled' | 'declined' | 'nothing-to-do'

/** @throws FlanneletteError of the store */
export function disableJoinTokens({ directory, agrees, report }: DisableRequest): Promise<DisableResult> {
  return withRootConnection(directory, async (connection) => {
    if ((await readRegister(connection)).trust.isInviteOnly) return 'nothing-to-do'
    if (!(await agrees('This will permanently end all tokens that are not invitations. Go on?'))) return 'declined'
    await revokeEverywhere(connection, report, () =>
      withRegister(connection, async (register) => {
        await endAll(connection, register)
        await amendTrust(connection.calls, () => ({ isInviteOnly: true }))
        report.changed('ended the tokens')
      }),
    )
    return 'disabled'
  })
}
