// moto, another project's imitation of AWS, on loopback: a VPC with two subnets and an instance in each, and users.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import aws4 from 'aws4'
import { expect, onTestFinished } from 'vitest'
import { endpointVariables } from '../../../src/learn/lab/cloud-endpoints.ts'
import { LOOPBACK, listenOnLoopback } from '../lab/loopback-cloud.ts'
import { refereeCommand } from './python.ts'

const REGION = 'us-east-1'
const VERSIONS = { ec2: '2016-11-15', iam: '2010-05-08' } as const
const MADE_UP = { accessKeyId: 'AKIAMADEUP', secretAccessKey: 'made-up' }

interface MotoInstance {
  readonly address: string
  readonly instanceId: string
  readonly interfaceId: string
  /** The route table of its subnet. */
  readonly table: string
}

export class Moto {
  /** `127.0.0.1:PORT` */
  readonly #host: string

  private constructor(host: string) {
    this.#host = host
  }

  /** Call inside a test. */
  static async start(): Promise<Moto> {
    const variables = { MOTO_EC2_LOAD_DEFAULT_AMIS: 'false' }
    const [program, ...words] = refereeCommand(variables, 'moto_server', '-H', LOOPBACK, '-p', '0')
    const child = spawn(program!, words, { stdio: ['ignore', 'ignore', 'pipe'] })
    const closed = once(child, 'close')
    onTestFinished(async () => {
      child.kill('SIGKILL')
      await closed
    })
    let log = ''
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      log += text
    })
    const running = /Running on http:\/\/(127\.0\.0\.1:\d+)\s/
    await expect.poll(() => log, { timeout: 120_000 }).toMatch(running)
    return new Moto(running.exec(log)![1]!)
  }

  /** Returns a function that gives the text of the answer's first element with a name. Only before `checkCallers`. */
  async call(Action: string, form: Record<string, string> = {}, service: keyof typeof VERSIONS = 'ec2') {
    const body = new URLSearchParams({ Action, Version: VERSIONS[service], ...form }).toString()
    const { headers } = aws4.sign({ host: this.#host, service, region: REGION, body }, MADE_UP)
    const init = { method: 'POST', headers: headers as Record<string, string>, body }
    const response = await fetch(`http://${this.#host}/`, init)
    const text = await response.text()
    expect(response.status, text).toBe(200)
    return (name: string) => new RegExp(`<${name}>([^<]*)<`).exec(text)![1]!
  }

  /** The first instance follows the main table, the second a table of its subnet. */
  async createInstances(): Promise<[MotoInstance, MotoInstance]> {
    const VpcId = (await this.call('CreateVpc', { CidrBlock: '192.0.2.0/24' }))('vpcId')
    const inVpc = { 'Filter.1.Name': 'vpc-id', 'Filter.1.Value.1': VpcId }
    const main = (await this.call('DescribeRouteTables', inVpc))('routeTableId')
    const create = async (CidrBlock: string, address: string, table: string): Promise<MotoInstance> => {
      const SubnetId = (await this.call('CreateSubnet', { VpcId, CidrBlock }))('subnetId')
      if (table !== main) await this.call('AssociateRouteTable', { SubnetId, RouteTableId: table })
      const one = { ImageId: 'ami-12345678', MinCount: '1', MaxCount: '1' }
      const instance = await this.call('RunInstances', { ...one, SubnetId, PrivateIpAddress: address })
      return { address, instanceId: instance('instanceId'), interfaceId: instance('networkInterfaceId'), table }
    }
    const second = (await this.call('CreateRouteTable', { VpcId }))('routeTableId')
    return [await create('192.0.2.0/25', '192.0.2.11', main), await create('192.0.2.128/25', '192.0.2.140', second)]
  }

  /** Returns the variables with the keys of a new user that has these permissions. */
  async createUser(UserName: string, permissions: readonly string[]): Promise<Record<string, string>> {
    const policy = { Version: '2012-10-17', Statement: [{ Effect: 'Allow', Action: permissions, Resource: '*' }] }
    await this.call('CreateUser', { UserName }, 'iam')
    await this.call('PutUserPolicy', { UserName, PolicyName: 'routes', PolicyDocument: JSON.stringify(policy) }, 'iam')
    const keys = await this.call('CreateAccessKey', { UserName }, 'iam')
    return { AWS_ACCESS_KEY_ID: keys('AccessKeyId'), AWS_SECRET_ACCESS_KEY: keys('SecretAccessKey') }
  }

  /** From now on moto checks signatures and policies. */
  async checkCallers(): Promise<void> {
    expect((await fetch(`http://${this.#host}/moto-api/reset-auth`, { method: 'POST', body: '0' })).status).toBe(200)
  }

  /** Returns the endpoints for a client on an instance. moto has metadata of one fixed instance only, so the test serves it. */
  async endpointsOf({ instanceId }: MotoInstance): Promise<Record<string, string>> {
    const values: Record<string, string> = { token: 'made-up', 'instance-id': instanceId, region: REGION }
    const metadata = createServer((request, response) => response.end(values[request.url!.split('/').at(-1)!]))
    return endpointVariables(this.#host, await listenOnLoopback(metadata))
  }
}
