package shop;

import org.springframework.stereotype.Service;

@Service
class Prices {
  long quote(long order) {
    return 100 * order;
  }
}
