{{> state-name}}
