// Steps and commands that several remedies of `init`, `join` and the repairs share.
import { FIRST_HOST, placeholder, sh, step, steps } from '../../base/remedy.ts'

export const THEN_REPEAT = 'Then repeat this command.'

export const LEAVE_FIRST = step('Take this host out of its current network first.', sh`flannelette leave`)

export const LIST_NODES = step('List the nodes with their names, addresses and subnets.', sh`flannelette nodes`)

export const PRINT_JOIN_COMMAND = step('Print the complete join command.', sh`flannelette token`, FIRST_HOST)

export const GIVE_TOKEN = steps('Pass the token with --token, --token-file or FLANNELETTE_TOKEN.', PRINT_JOIN_COMMAND)

export const SHOW_CONFIG = step('Review the current network config.', sh`flannelette network show`)

export const SET_KEYS = sh`flannelette network set ${placeholder('KEY')}=${placeholder('VALUE')}`

export const RESTORE_BACKUP = sh`flannelette init --restore ${placeholder('BACKUP')}`
