import type { FleetAccess } from '../../client/fleet/status.ts'
import type { Invocation } from '../command.ts'
import { credentialsOf } from '../commands/volume.ts'

export function fleetAccessOf(invocation: Invocation): FleetAccess {
  const { flags, terminal, signal } = invocation
  const { environment } = terminal
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = environment
  const sessionToken = environment['AWS_SESSION_TOKEN']
  const inherited =
    accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, sessionToken } : undefined
  return {
    path: flags.text('file')!,
    credentials: credentialsOf(invocation) ?? inherited,
    environment,
    signal,
  }
}
