command: ERROR
number: 127
version: 1
answered: false
doc: |-
  Reports that a request failed. The frame has command byte 0xFF (127 with the response bit) and the request's ID. Any
  request can get this response. ID 0 refers to the whole connection, which the sender then closes. Clients never send
  it.
response:
  struct: error
