package io.pulsemq.spring.test;

import org.springframework.boot.test.autoconfigure.TestSliceTestContextBootstrapper;

final class MqTestContextBootstrapper extends TestSliceTestContextBootstrapper<MqTest> {}
