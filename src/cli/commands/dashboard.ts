import { agentFlags, type Command, type Flag } from '../command.ts'
import { signingFlags } from '../operator-key.ts'
import { labNameFlag } from './lab-outcome.ts'

const portFlag: Readonly<Record<'port', Flag>> = {
  port: { type: 'string', value: 'PORT', summary: 'port of the page on 127.0.0.1 (default: a free one)' },
}

export const pageFlags: Readonly<Record<'web' | 'port', Flag>> = {
  web: { type: 'boolean', summary: 'serve a page for the browser' },
  ...portFlag,
}

export const dashboardCommand: Command = {
  path: ['dashboard'],
  subject: 'agent',
  takesHosts: true,
  summary: 'Watch the whole site, in the terminal or in a browser',
  description: `Shows every node, what the site is waiting for, and its events and plans. Keys: 1 to 4 switch pages, the arrows scroll,
q quits. Repeat --host to see several sites. \`muster fleet dashboard\` shows them without reaching any.

With --web, this computer serves a page on 127.0.0.1 and prints a link that works once. With --operator-key, the
page can admit machines, and pause or resume a rollout. You confirm a ban, a removal or an abort in this terminal.`,
  flags: {
    ...pageFlags,
    ...signingFlags,
    'operator-key': {
      ...signingFlags['operator-key'],
      inSite: (site, typed) => (typed.isSet('web') ? site.existing('operatorKey') : undefined),
    },
    ...agentFlags,
  },
  examples: [
    'muster dashboard',
    'muster dashboard --web',
    'muster dashboard --host admin@shop-1 --host admin@shop-2 --web',
  ],
  run: async (invocation) => (await import('../dashboard/sites.ts')).showSites(invocation),
}

export const labDashboardCommand: Command = {
  path: ['lab', 'dashboard'],
  summary: 'Watch a lab in a browser, and kill, cut off and heal its hosts',
  description: `Serves the page of \`muster dashboard --web\`, with the lab's operator key. With --scenario, it needs no lab: it runs the
file in the simulator of a checkout, and shows the run with a slider for time.`,
  flags: {
    scenario: { type: 'string', value: 'FILE', summary: 'show a simulated scenario instead of a lab' },
    seed: { type: 'string', value: 'N', default: '1', summary: 'seed of the simulated run' },
    ...portFlag,
    ...labNameFlag,
  },
  examples: ['muster lab dashboard', 'muster lab dashboard --scenario simulations/scenarios/power-cut.yaml'],
  run: async (invocation) => (await import('../dashboard/lab.ts')).showLab(invocation),
}
