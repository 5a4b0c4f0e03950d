name: Feature request
description: Something that you need and PulseMQ doesn't do.
labels: [enhancement]
body:
  - type: textarea
    id: need
    attributes:
      label: What are you trying to do?
    validations: {required: true}
  - type: textarea
    id: today
    attributes:
      label: How do you do it today?
      description: A workaround, or the feature in another broker that you would like to have.
