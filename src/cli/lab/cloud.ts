// `flannelette lab route`, which changes the route tables of a lab's cloud by hand, and the process of that cloud.
import { terminalOf } from '../../base/terminal.ts'
import { CliCommand } from '../../command/command.ts'
import { withManualRoute, withoutRoute } from '../../learn/lab/cloud/manual-routes.ts'
import type { Vpc } from '../../learn/lab/cloud/vpc.ts'
import { Lab } from '../../learn/lab/lab.ts'
import { checkLabName } from '../../learn/lab/plan.ts'
import { cloudText } from './output.ts'
import { type LabFlags, labSubcommand, printResult } from './subcommand.ts'

interface RouteFlags extends LabFlags {
  readonly table?: string
}

export function labRouteCommand(): CliCommand {
  const set = tableCommand('set', 'add a cloud route, replacing any route to the same destination')
    .argument('<target>', 'a host name, "gateway", or "deleted" for an instance that no longer exists')
    .example('flannelette lab route set 10.244.2.0/24 gateway', 'give the subnet of host2 a foreign route')
    .example('flannelette lab route set 10.244.9.0/24 deleted', 'leave the route of a node that is gone')
    .action((destination: string, target: string, flags: RouteFlags) =>
      change(flags, (vpc) => withManualRoute(vpc, { destination, table: flags.table }, target)),
    )
  const remove = tableCommand('delete', 'delete the routes of the cloud to a destination')
    .example('flannelette lab route delete 10.244.2.0/24', 'let the daemon of host2 restore its route')
    .example('flannelette lab route delete 10.244.2.0/24 --table rtb-00000002', 'delete the route from one table only')
    .action((destination: string, flags: RouteFlags) =>
      change(flags, (vpc) => withoutRoute(vpc, { destination, table: flags.table })),
    )
  return new CliCommand('route')
    .description('change the route tables of the cloud (aws-vpc, gce) by hand; `status` shows them')
    .example('flannelette lab route delete 10.244.2.0/24', 'delete the route of host2')
    .example('flannelette lab route set 10.244.2.0/24 host3', 'send its packets to another host')
    .addCommand(set)
    .addCommand(remove)
}

function tableCommand(name: string, about: string): CliCommand {
  return labSubcommand(name, about)
    .outputForms()
    .option('--table <id>', 'one route table (default: all)')
    .argument('<subnet>', 'destination of the route: 10.244.2.0/24')
}

async function change(flags: RouteFlags, edit: (vpc: Vpc) => Vpc): Promise<void> {
  const cloud = await Lab.enter(flags.name).changeCloud(edit)
  printResult(flags, { cloud }, cloudText(cloud, terminalOf(process.stdout)))
}

/** The process that a lab starts for the API and the metadata service of its cloud; not for operators. */
export function standInCommand(): CliCommand {
  return new CliCommand('stand-in').argument('<lab>').action(async (name: string) => {
    checkLabName(name)
    const { runStandIn } = await import('../../learn/lab/cloud/server.ts')
    await runStandIn(name)
  })
}
