package io.pulsemq.boot3;

import org.springframework.stereotype.Component;

@Component
class Unrelated {}
