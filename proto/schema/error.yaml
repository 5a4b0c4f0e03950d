command: ERROR
number: 127
version: 1
answered: false
doc: |-
  Reports that a request failed. The frame has command byte 0xFF (127 with the response bit) and the request's ID. Any
  request can get this response. An ERROR with request ID 0 applies to the whole connection, which the broker then
  closes. Clients never send ERROR frames.
response:
  struct: error
