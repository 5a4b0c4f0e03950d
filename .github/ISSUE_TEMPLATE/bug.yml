name: Bug report
description: Something doesn't work as the manual says. For a vulnerability, see SECURITY.md instead.
labels: [bug]
body:
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations: {required: true}
  - type: textarea
    id: steps
    attributes:
      label: How can we reproduce it?
      description: Commands, or a small program.
    validations: {required: true}
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `pulsemq --version`, the client library and its version, and the operating system.
    validations: {required: true}
  - type: textarea
    id: logs
    attributes:
      label: Broker log and the output of `pulsectl health`
      description: Remove anything confidential first.
      render: text
