import pickle

import pulsemq


def test_errors_cross_processes() -> None:
    refused = pulsemq.Refused.of(pulsemq.Code.OVERLOADED, "busy")
    for error in refused, pulsemq.PartitionError("t", 1, 2, True, refused), pulsemq.Closed("gone"):
        copy = pickle.loads(pickle.dumps(error))
        assert (repr(copy), copy.code, copy.retriable) == (repr(error), error.code, error.retriable)
