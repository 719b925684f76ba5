// The functions of libFuzzer that instrumented code calls. The simulator links the same compiled broker as the fuzz
// targets, but not libFuzzer, and ignores these calls.

#include <stdint.h>

void __sanitizer_cov_8bit_counters_init(uint8_t *start, uint8_t *end) {}
void __sanitizer_cov_pcs_init(const uintptr_t *start, const uintptr_t *end) {}
void __sanitizer_cov_trace_switch(uint64_t value, uint64_t *cases) {}

void __sanitizer_cov_trace_cmp1(uint8_t left, uint8_t right) {}
void __sanitizer_cov_trace_cmp2(uint16_t left, uint16_t right) {}
void __sanitizer_cov_trace_cmp4(uint32_t left, uint32_t right) {}
void __sanitizer_cov_trace_cmp8(uint64_t left, uint64_t right) {}

void __sanitizer_cov_trace_const_cmp1(uint8_t left, uint8_t right) {}
void __sanitizer_cov_trace_const_cmp2(uint16_t left, uint16_t right) {}
void __sanitizer_cov_trace_const_cmp4(uint32_t left, uint32_t right) {}
void __sanitizer_cov_trace_const_cmp8(uint64_t left, uint64_t right) {}
