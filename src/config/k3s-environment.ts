import type { AgentConfig } from './agent-config.ts'

/** The files from which the units of k3s' own installer take their variables. Later ones take precedence. */
export const k3sEnvironmentFiles: Readonly<Record<'server' | 'agent', readonly string[]>> = {
  server: ['/etc/default/k3s', '/etc/sysconfig/k3s', '/etc/systemd/system/k3s.service.env'],
  agent: ['/etc/default/k3s-agent', '/etc/sysconfig/k3s-agent', '/etc/systemd/system/k3s-agent.service.env'],
}

/** One assignment in an environment file. */
export interface Variable {
  readonly name: string
  readonly value: string
  /** From 1. */
  readonly line: number
}

/** Reads `NAME=value` lines as systemd does: quotes group, and nothing is expanded. Also accepts `export`. */
export function parseEnvironment(text: string): readonly Variable[] {
  const assignment =
    /^[ \t]*(?:export[ \t]+)?([A-Za-z_]\w*)[ \t]*=[ \t]*(?:"((?:[^"\\]|\\[^])*)"|'([^']*)'|((?:[^\\\n]|\\[^])*))/gm
  const plain = text.replaceAll('\r\n', '\n')
  let [line, counted] = [1, 0]
  return [...plain.matchAll(assignment)].map(
    ({ 1: name = '', 2: double, 3: single, 4: bare = '', index }) => {
      line += plain.slice(counted, index).split('\n').length - 1
      counted = index
      const value =
        single ??
        (double === undefined ? unescaped(bare.trim(), /\\([^])/g) : unescaped(double, /\\(["\\`$\n])/g))
      return { name, value, line }
    },
  )
}

function unescaped(text: string, escapes: RegExp): string {
  return text.replaceAll(escapes, (_, character: string) => (character === '\n' ? '' : character))
}

/**
 * A configuration with the variables of `k3sEnvironmentFiles`; `k3s.env` and `k3s-agent.env` take precedence. The
 * unit does not name these files itself: `NO_PROXY` has to be extended, and `K3S_URL` or `K3S_TOKEN` must not reach k3s.
 * @param read the text of a file; empty if it does not exist
 */
export function withEnvironmentFiles(config: AgentConfig, read: (path: string) => string): AgentConfig {
  const variablesOf = (role: 'server' | 'agent'): Record<string, string> =>
    Object.fromEntries(
      k3sEnvironmentFiles[role]
        .flatMap((path) => parseEnvironment(read(path)))
        .filter(({ name }) => !name.startsWith('K3S_'))
        .map(({ name, value }) => [name, value]),
    )
  const serverEnvironment = { ...variablesOf('server'), ...config.k3s.serverEnvironment }
  const agentEnvironment = { ...variablesOf('agent'), ...config.k3s.agentEnvironment }
  return { ...config, k3s: { ...config.k3s, serverEnvironment, agentEnvironment } }
}
