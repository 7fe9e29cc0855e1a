import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { Dates } from '../../src/agent/api/dates.ts'
import { ApiServer, type Handlers } from '../../src/agent/api/server.ts'
import type { Controller, Pass } from '../../src/agent/runtime/controller.ts'
import type { Context } from '../../src/agent/runtime/feature.ts'
import { Runtime } from '../../src/agent/runtime/runtime.ts'
import { nodeStatus } from '../../src/agent/status.ts'
import type { Logger } from '../../src/components/index.ts'
import type { NodeView } from '../../src/core/node/node-view.ts'
import { ConditionLog } from '../../src/core/status/condition-log.ts'
import type { NodeStatus } from '../../src/core/status/types.ts'
import { realTime, type Time } from '../../src/system/time.ts'

const nothing = (): void => undefined

export const silent: Logger = { debug: nothing, info: nothing, warn: nothing, error: nothing }

/** For one pass without a runtime. */
export const onePass: Pass = { progress: nothing, pause: async () => undefined }

/** Runs controllers until the test ends, or `stop` aborts. */
export function runControllers(
  controllers: readonly Controller[] = [],
  time: Time = realTime,
  stop: AbortController = new AbortController(),
  logger: Logger = silent,
): Runtime {
  const runtime = new Runtime({ time, logger, signal: stop.signal })
  onTestFinished(() => stop.abort())
  runtime.start(...controllers)
  return runtime
}

/** The context of a feature of which a test needs only these parts. */
export function contextWith(parts: { readonly [Key in keyof Context]?: unknown }): Context {
  const defaults = {
    time: realTime,
    now: () => realTime.now(),
    dates: new Dates(realTime),
    logger: silent,
    notifier: {},
    config: {},
  }
  return { ...defaults, ...parts } as Context
}

/** Serves some routes until the test ends. Returns the socket. */
export async function serveRoutes(routes: Partial<Handlers>): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'muster-api-'))
  const socketPath = join(directory, 'agent.sock')
  const server = new ApiServer(routes as Handlers, socketPath)
  onTestFinished(() => server.stop().then(() => rmSync(directory, { recursive: true })))
  await server.start()
  return socketPath
}

export function statusOfView(view: NodeView): NodeStatus {
  return nodeStatus(
    view,
    { bootstrapInToken: false, storeFailure: undefined, nextCallInMs: undefined },
    new ConditionLog(),
  )
}
