a: &same
  lock: {kind: lease}
b: *same
library: *same
