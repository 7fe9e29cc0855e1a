import type { VNode } from 'preact'
import type { LabHostView } from '../messages.ts'
import { ActionButton, Badge, Card } from './parts.tsx'

const agentWords = {
  starting: 'Starting',
  running: 'On',
  paused: 'Frozen',
  stopped: 'Agent stopped',
  off: 'Off',
}

/** The hosts of a lab, with the faults that can be injected. */
export function LabHosts({ hosts }: { readonly hosts: readonly LabHostView[] }): VNode {
  const buttons = (
    <div class="buttons">
      {hosts.some(({ isCutOff }) => isCutOff) && (
        <ActionButton look="primary" action={{ verb: 'heal' }}>
          Heal
        </ActionButton>
      )}
      <ActionButton action={{ verb: 'add' }}>Add a host</ActionButton>
    </div>
  )
  return (
    <Card title="Lab hosts" aside={buttons}>
      <ul class="hosts">
        {hosts.map(({ name: host, agent, isCutOff, isViewpoint }) => {
          const isOn = agent === 'running' || agent === 'starting'
          const button = (verb: 'kill' | 'start' | 'cut' | 'observe', text: string): VNode => (
            <ActionButton label={`${text} ${host}`} action={{ verb, host }}>
              {text}
            </ActionButton>
          )
          return (
            <li key={host}>
              <h3>{host}</h3>
              <Badge tone={isOn ? (isCutOff ? 'warn' : 'good') : 'bad'}>
                {isOn && isCutOff ? 'Cut off' : agentWords[agent]}
              </Badge>
              <div class="buttons">
                {isOn && !isViewpoint && button('observe', 'View from')}
                {isOn && !isCutOff && button('cut', 'Cut off')}
                {isOn ? button('kill', 'Kill') : button('start', 'Start')}
              </div>
            </li>
          )
        })}
      </ul>
    </Card>
  )
}
